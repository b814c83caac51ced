//! Applies dynamic settings to a running broker: stores, limits of connections and cordoned directories (Kafka: `DynamicBrokerConfig`). The
//! defaults of topics and the throttles are read where they are needed.

#![forbid(unsafe_code)]

use crate::configs::resource::refuse;
use crate::configs::{self, Defaults, Options, Source, Values};
use crate::endpoint::Endpoint;
use crate::error::{Error, Refused};
use crate::net::{ConnectionQuotas, Limits};
use crate::security::{StoreSettings, TlsFiles, of_one_listener};
use crate::sync::Mutex;
use rustls::{ClientConfig, ServerConfig};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The dynamic settings of this broker, and those of all brokers.
type Changed<'a> = [(Source, &'a Values); 2];
type OutgoingTls = Option<Arc<TlsFiles<ClientConfig>>>;

pub(crate) struct Reconfiguration {
    /// As the broker was started.
    options: Options,
    endpoints: Vec<Arc<Endpoint>>,
    quotas: Arc<ConnectionQuotas>,
    pub(crate) to_controllers: OutgoingTls,
    pub(crate) to_brokers: OutgoingTls,
    /// Whether each directory of `log.dirs` is cordoned.
    pub(crate) cordons: Vec<Arc<AtomicBool>>,
    applied: Mutex<Applied>,
}

#[derive(Default)]
struct Applied {
    levels: [Values; 2],
    /// The names of the settings that do not hold, apart from stores.
    unserved: BTreeSet<String>,
}

impl Reconfiguration {
    pub(crate) fn new(
        options: &Options,
        endpoints: &[Arc<Endpoint>],
        quotas: &Arc<ConnectionQuotas>,
    ) -> Result<Arc<Reconfiguration>, Error> {
        let member = options.membership.as_ref();
        let cordons = member.iter().flat_map(|member| {
            (0..=member.more_dirs.len())
                .map(|place| Arc::new(member.cordoned.contains(&place).into()))
        });
        Ok(Arc::new(Reconfiguration {
            options: options.clone(),
            endpoints: endpoints.to_vec(),
            quotas: Arc::clone(quotas),
            to_controllers: member.map_or(Ok(None), |member| member.outgoing.tls())?,
            to_brokers: member.map_or(Ok(None), |member| member.to_brokers.tls())?,
            cordons: cordons.collect(),
            applied: Mutex::default(),
        }))
    }

    /// Refuses a change of one level that would not hold. `values` is all that the level has afterwards.
    pub(crate) fn check(
        &self,
        before: Changed<'_>,
        level: Source,
        values: &Values,
    ) -> Result<(), Refused> {
        let old = before.iter().find(|(source, _)| *source == level).map(|(_, old)| *old);
        let new = values
            .iter()
            .filter(|(name, value)| old.and_then(|old| old.get(*name)) != Some(*value));
        let unserved = new
            .map(|(name, _)| name.as_str())
            .filter(|name| !configs::holds_at_once(&self.options, name));
        let unserved: Vec<&str> = unserved.collect();
        if !unserved.is_empty() {
            let names = unserved.join(", ");
            return refuse(format!(
                "Cannot update these configs dynamically: [{names}]. Loglane does not apply them while it runs"
            ));
        }
        let after = merged(
            before.map(|(source, old)| (source, if source == level { values } else { old })),
        );
        let before = merged(before);
        // What is wrong already must not keep anybody from changing something else.
        if self.limits(&before).is_ok() {
            self.limits(&after).or_else(refuse)?;
        }
        let changed = |listener| {
            Some(stores(&after, listener)).filter(|new| *new != stores(&before, listener))
        };
        let incoming =
            self.incoming().filter_map(|(listener, files)| Some(files.check(&changed(listener)?)));
        let outgoing =
            self.outgoing().filter_map(|(listener, files)| Some(files.check(&changed(listener)?)));
        let checked: Result<(), Error> = incoming.chain(outgoing).collect();
        checked.or_else(|error| refuse(self.options.provided.hidden(error).to_string()))
    }

    /// Makes the settings hold. One that cannot is named in the log, and what held before goes on holding.
    pub(crate) fn apply(&self, changed: Changed<'_>) {
        let (mut applied, levels) =
            (self.applied.lock(), changed.map(|(_, values)| values.clone()));
        if applied.levels == levels {
            return;
        }
        let (options, all) = (&self.options, merged(changed));
        configs::tell_of_unserved(options, changed);
        let mut unserved: BTreeSet<String> =
            all.keys().filter(|name| !configs::holds(options, name)).cloned().collect();
        let mut failed = |of: fn(&str) -> bool, why: String| {
            tracing::warn!(why, "a dynamic setting of the broker does not hold");
            unserved.extend(all.keys().filter(|name| of(name)).cloned());
        };
        match self.limits(&all) {
            Ok(limits) => self.quotas.limit(limits),
            Err(why) => failed(configs::limits_connections, why),
        }
        if let Err(why) = self.cordon(all.get(configs::CORDONED)) {
            failed(|name| name == configs::CORDONED, why);
        }
        self.incoming().for_each(|(listener, files)| files.change(stores(&all, listener)));
        self.outgoing().for_each(|(listener, files)| files.change(stores(&all, listener)));
        unserved.extend(
            Defaults::default().changed(changed).all_unserved().map(|(name, _)| name.to_owned()),
        );
        *applied = Applied { levels, unserved };
    }

    /// The names of the dynamic settings that do not hold.
    pub(crate) fn unserved(&self) -> BTreeSet<String> {
        self.applied.lock().unserved.clone()
    }

    /// The listeners that use old certificates, because their stores cannot be used.
    pub(crate) fn stale_listeners(&self) -> BTreeSet<String> {
        let incoming = self.incoming().map(|(listener, files)| (listener, files.is_current()));
        let outgoing = self.outgoing().map(|(listener, files)| (listener, files.is_current()));
        incoming
            .chain(outgoing)
            .filter(|(_, is_current)| !is_current)
            .map(|(name, _)| name.to_owned())
            .collect()
    }

    /// Fails a start at which a dynamic truststore cannot be used. That of the file would let in whom somebody has shut out.
    pub(crate) fn check_trust(&self) -> Result<(), Error> {
        let [own, _] = &self.applied.lock().levels;
        for (listener, files) in self.incoming() {
            let changed = stores(own, listener);
            if !files.is_current() && changed.keys().any(|name| name.starts_with("ssl.truststore."))
            {
                files.check(&changed).map_err(|why| {
                    Error::Tls(format!("the dynamic stores of the listener {listener}: {why}"))
                })?;
            }
        }
        Ok(())
    }

    pub(crate) fn has_certificates(&self) -> bool {
        self.incoming().count() + self.outgoing().count() > 0
    }

    /// Reads the stores whose files have changed, or all of them.
    pub(crate) fn reload_certificates(&self, is_forced: bool) {
        self.incoming().for_each(|(_, files)| files.reload(is_forced));
        self.outgoing().for_each(|(_, files)| files.reload(is_forced));
    }

    fn incoming(&self) -> impl Iterator<Item = (&str, &TlsFiles<ServerConfig>)> {
        self.endpoints
            .iter()
            .filter_map(|one| Some((one.name.as_str(), one.security.tls.as_ref()?)))
    }

    fn outgoing(&self) -> impl Iterator<Item = (&str, &TlsFiles<ClientConfig>)> {
        let both = self.options.membership.iter().flat_map(|member| {
            [(&member.outgoing, &self.to_controllers), (&member.to_brokers, &self.to_brokers)]
        });
        both.filter_map(|(outgoing, files)| Some((outgoing.listener.as_str(), files.as_deref()?)))
    }

    fn limits(&self, all: &Values) -> Result<Limits, String> {
        let mut options = self.options.clone();
        for (name, value) in all.iter().filter(|(name, _)| configs::limits_connections(name)) {
            match of_one_listener(name) {
                // Other brokers may have a listener that this one has not.
                Some((listener, own)) => {
                    let place = self
                        .endpoints
                        .iter()
                        .position(|one| one.name.eq_ignore_ascii_case(listener));
                    place
                        .and_then(|place| configs::set_for(&mut options, place, own, value))
                        .transpose()?;
                }
                None => _ = configs::set(&mut options, name, value).transpose()?,
            }
        }
        Limits::of(&options)
    }

    fn cordon(&self, named: Option<&String>) -> Result<(), String> {
        let Some(member) = &self.options.membership else { return Ok(()) };
        let places = match named {
            Some(named) => configs::cordoned(named, &self.options.dir, &member.more_dirs)?,
            None => member.cordoned.clone(),
        };
        for (place, cordon) in self.cordons.iter().enumerate() {
            cordon.store(places.contains(&place), Ordering::Relaxed);
        }
        Ok(())
    }
}

/// What is set for this broker goes before what is set for all.
fn merged(changed: Changed<'_>) -> Values {
    changed.into_iter().rev().flat_map(|(_, values)| values.clone()).collect()
}

fn stores(all: &Values, listener: &str) -> StoreSettings {
    let own = all.iter().filter_map(|(name, value)| {
        let (of, name) = of_one_listener(name)?;
        (of.eq_ignore_ascii_case(listener) && configs::is_of_store(name))
            .then(|| (name.to_owned(), value.clone()))
    });
    own.collect()
}
