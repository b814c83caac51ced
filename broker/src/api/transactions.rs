//! Producer ids, and transactions: requests to their coordinator (Kafka: `TransactionCoordinator`).

#![forbid(unsafe_code)]

use super::Request;
use crate::broker::Broker;
use crate::security::Operation;
use crate::transactions::{EPOCH_FOR_EACH, Producer, Transaction, new_producer_id, offsets_of};
use loglane_protocol::ResponseError as Code;
use loglane_protocol::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, EndTxnRequest, EndTxnResponse,
    InitProducerIdRequest, InitProducerIdResponse,
};
use std::sync::Arc;

pub(super) mod add;
pub(super) mod describe;

/// Older clients do not know the code for a producer that is fenced.
fn code_for(code: Code, version: i16, knows_fenced_from: i16) -> i16 {
    match code {
        Code::ProducerFenced if version < knows_fenced_from => Code::InvalidProducerEpoch.code(),
        code => code.code(),
    }
}

pub(super) fn init_producer_id(broker: &Arc<Broker>, from: Request<InitProducerIdRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let version = answer.version();
    let reply = move |initialised: Result<Producer, Code>| {
        let response = InitProducerIdResponse::default();
        answer.send(&match initialised {
            Ok(Producer { id, epoch }) => {
                response.with_producer_id(id.into()).with_producer_epoch(epoch)
            }
            Err(code) => response
                .with_error_code(code_for(code, version, 4))
                .with_producer_id((-1).into())
                .with_producer_epoch(-1),
        });
    };
    let may_write = match &request.transactional_id {
        Some(id) => access.transactional_id(Operation::Write, id),
        None if access.any_topic(Operation::Write) => Ok(()),
        None => access.cluster(Operation::IdempotentWrite),
    };
    if let Err(code) = may_write {
        return reply(Err(code));
    }
    let expected = match (request.producer_id.0, request.producer_epoch) {
        (-1, -1) => None,
        (-1, _) | (_, -1) => return reply(Err(Code::InvalidRequest)),
        (id, epoch) => Some(Producer { id, epoch }),
    };
    let Some(id) = &request.transactional_id else {
        return reply(Ok(Producer { id: new_producer_id(), epoch: 0 }));
    };
    let timeout_ms = request.transaction_timeout_ms;
    let timeout_max = broker.options.transaction_timeout_max.as_millis();
    if id.is_empty() {
        reply(Err(Code::InvalidRequest));
    } else if !(1..=timeout_max).contains(&timeout_ms.max(0).unsigned_abs().into()) {
        reply(Err(Code::InvalidTransactionTimeout));
    } else {
        broker.transactions.initialise(id, timeout_ms, expected, Box::new(reply));
    }
}

pub(super) fn add_offsets(broker: &Arc<Broker>, from: Request<AddOffsetsToTxnRequest>) {
    let Request { body: request, access, answer, .. } = from;
    let may_add = access
        .transactional_id(Operation::Write, &request.transactional_id)
        .and_then(|()| access.group(Operation::Read, &request.group_id));
    if let Err(code) = may_add {
        return answer.send(&AddOffsetsToTxnResponse::default().with_error_code(code.code()));
    }
    let producer = Producer { id: request.producer_id.0, epoch: request.producer_epoch };
    let partitions = offsets_of(broker, &request.group_id);
    let then = move |added: Result<&Transaction, Code>| {
        let code = added.map_or_else(|code| code_for(code, answer.version(), 2), |_| 0);
        answer.send(&AddOffsetsToTxnResponse::default().with_error_code(code));
    };
    let id = &request.transactional_id;
    // Clients of version 2 of transactions do not send this.
    broker.transactions.enter(id, producer, partitions, Some(0), then);
}

pub(super) fn end(broker: &Arc<Broker>, from: Request<EndTxnRequest>) {
    let Request { body: request, access, answer, .. } = from;
    if let Err(code) = access.transactional_id(Operation::Write, &request.transactional_id) {
        return answer.send(&EndTxnResponse::default().with_error_code(code.code()));
    }
    let producer = Producer { id: request.producer_id.0, epoch: request.producer_epoch };
    let asked = answer.version();
    let has_epochs = asked >= 5;
    let reply = Box::new(move |ended: Result<Producer, Code>| {
        let response = EndTxnResponse::default();
        answer.send(&match ended {
            Ok(Producer { id, epoch }) if has_epochs => {
                response.with_producer_id(id.into()).with_producer_epoch(epoch)
            }
            Ok(_) => response,
            Err(code) => response.with_error_code(code_for(code, asked, 2)),
        });
    });
    let version = if has_epochs { EPOCH_FOR_EACH } else { 0 };
    let id = &request.transactional_id;
    broker.transactions.end(id, producer, request.committed, version, reply);
}
