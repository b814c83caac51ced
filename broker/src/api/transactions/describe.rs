//! DescribeTransactions and ListTransactions (Kafka: `TransactionCoordinator.handleDescribeTransactions`).

#![forbid(unsafe_code)]

use crate::api::Request;
use crate::broker::Broker;
use crate::gather::gather;
use crate::security::Operation;
use crate::transactions::{Transaction, TransactionState};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use loglane_protocol::messages::describe_transactions_response::{
    TopicData, TransactionState as Described,
};
use loglane_protocol::messages::list_transactions_response::TransactionState as Listed;
use loglane_protocol::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ListTransactionsRequest,
    ListTransactionsResponse, TopicName,
};
use regex_lite::{Regex, RegexBuilder};
use std::sync::Arc;

/// Most memory of a pattern, which a client may write so that it needs much.
const PATTERN_BYTES_MAX: usize = 1 << 20;

pub(in crate::api) fn describe(broker: &Arc<Broker>, from: Request<DescribeTransactionsRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let done = move |all| {
        answer.send(&DescribeTransactionsResponse::default().with_transaction_states(all))
    };
    for (id, slot) in gather(request.transactional_ids, done) {
        let state = Described::default().with_transactional_id(id.clone());
        let tell = move |found: Result<Transaction, Code>| match found {
            Ok(transaction) => slot.set(described(state, &transaction)),
            Err(code) => slot.set(state.with_error_code(code.code())),
        };
        match access.transactional_id(Operation::Describe, &id) {
            Ok(()) => broker.transactions.find(&id, tell),
            Err(code) => tell(Err(code)),
        }
    }
}

fn described(state: Described, transaction: &Transaction) -> Described {
    let topics = transaction.partitions.iter().map(|(topic, partitions)| {
        TopicData::default()
            .with_topic(TopicName(StrBytes::from_string(topic.clone())))
            .with_partitions(partitions.iter().copied().collect())
    });
    state
        .with_transaction_state(StrBytes::from_static_str(transaction.state.name()))
        .with_transaction_timeout_ms(transaction.timeout_ms)
        .with_transaction_start_time_ms(transaction.start_ms)
        .with_producer_id(transaction.producer_id.into())
        .with_producer_epoch(transaction.epoch)
        .with_topics(topics.collect())
}

pub(in crate::api) fn list(broker: &Arc<Broker>, from: Request<ListTransactionsRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let pattern = request.transactional_id_pattern.as_deref().filter(|text| !text.is_empty());
    let pattern = match pattern.map(whole).transpose() {
        Ok(pattern) => pattern,
        Err(code) => {
            let response = ListTransactionsResponse::default();
            return answer.send(&response.with_error_code(code.code()));
        }
    };
    let unknown =
        request.state_filters.iter().filter(|state| !TransactionState::is_known(state)).cloned();
    let response =
        ListTransactionsResponse::default().with_unknown_state_filters(unknown.collect());
    let now_ms = broker.now_ms();
    let listed = move |id: &str, transaction: &Transaction| {
        let is_listed = is_asked_for(&request, transaction, now_ms)
            && pattern.as_ref().is_none_or(|pattern| pattern.is_match(id))
            && access.transactional_id(Operation::Describe, id).is_ok();
        is_listed.then(|| {
            Listed::default()
                .with_transactional_id(StrBytes::from_string(id.to_owned()).into())
                .with_producer_id(transaction.producer_id.into())
                .with_transaction_state(StrBytes::from_static_str(transaction.state.name()))
        })
    };
    broker.transactions.all(listed, move |found| {
        answer.send(&match found {
            Ok(found) => response.with_transaction_states(found),
            Err(code) => ListTransactionsResponse::default().with_error_code(code.code()),
        });
    });
}

fn is_asked_for(request: &ListTransactionsRequest, transaction: &Transaction, now_ms: i64) -> bool {
    let (ids, states) = (&request.producer_id_filters, &request.state_filters);
    let open_ms = now_ms - transaction.start_ms;
    (ids.is_empty() || ids.iter().any(|id| id.0 == transaction.producer_id))
        && (states.is_empty() || states.iter().any(|state| **state == *transaction.state.name()))
        && (request.duration_filter < 0 || open_ms > request.duration_filter)
}

/// A pattern that the whole id must match.
fn whole(pattern: &str) -> Result<Regex, Code> {
    let pattern =
        RegexBuilder::new(&format!("^(?:{pattern})$")).size_limit(PATTERN_BYTES_MAX).build();
    pattern.map_err(|_| Code::InvalidRegularExpression)
}
