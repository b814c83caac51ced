//! Looks for new certificates, and for new keys of the issuers of tokens, as long as the broker runs, so that nobody has to restart it for them (Kafka: `SslFactory.reconfigure`).

#![forbid(unsafe_code)]

use crate::broker::Broker;
use std::sync::Arc;
use std::time::Duration;

/// How often somebody looks whether the files have changed.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) fn watch(broker: &Arc<Broker>) {
    if !broker.reconfiguration.has_certificates()
        && broker.endpoints.iter().all(|one| one.security.tokens.is_none())
    {
        return;
    }
    let next = Arc::downgrade(broker);
    broker.timers.run_in(POLL_INTERVAL, move || {
        let Some(broker) = next.upgrade() else { return };
        let validators = broker.endpoints.iter().filter_map(|one| one.security.tokens.clone());
        for validator in validators.filter(|validator| validator.keys.begin_refresh()) {
            broker.disk.run(move || validator.keys.refresh());
        }
        // The files may be on a disk that is slow.
        Arc::clone(&broker).jobs.run(move || {
            broker.reconfiguration.reload_certificates(false);
            watch(&broker);
        });
    });
}
