//! Authorizes requests. Each handler asks here, in one line, and gets Kafka's error if the operation is denied. Kafka's classes for this
//! are `AuthHelper` and `StandardAuthorizer`.

#![forbid(unsafe_code)]

use super::acls::{self, Decision, Operation, Requester, Rule, Rules};
use super::{Principal, SecurityOptions};
use crate::store::Store;
use crate::sync::RwLock;
use loglane_protocol::ResponseError as Code;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

const FILE: &str = "loglane-acls.json";
/// Kafka's name for the one resource of its type.
pub(crate) const CLUSTER_NAME: &str = "kafka-cluster";

/// The ACLs of a data directory, and the super users, to whom they do not apply.
pub(crate) struct Authorizer {
    store: Store<BTreeSet<Rule>>,
    rules: RwLock<Arc<Rules>>,
    /// As `User:admin`.
    super_users: BTreeSet<String>,
    /// Whether a resource without any ACL is open to all (`allow.everyone.if.no.acl.found`).
    allows_unknown: bool,
}

/// What the client of a request may do.
#[derive(Clone)]
pub(crate) struct Access {
    /// `None` if everybody may do everything.
    limits: Option<Limits>,
}

/// The ACLs, and the principal and host to check against them.
#[derive(Clone)]
struct Limits {
    authorizer: Arc<Authorizer>,
    rules: Arc<Rules>,
    /// `None` before the login.
    user: Option<Arc<Principal>>,
    /// In Java's spelling.
    host: Arc<str>,
}

/// The rules of a data directory, whether they hold or not.
pub(crate) fn rules_of(dir: &Path) -> io::Result<Store<BTreeSet<Rule>>> {
    Store::open(dir, FILE)
}

impl Authorizer {
    /// `None` if rules are not asked for. Without a directory the rules are those of a cluster, which [`Authorizer::set_from_image`] is given.
    pub(super) fn new(
        dir: Option<&Path>,
        options: &SecurityOptions,
    ) -> io::Result<Option<Authorizer>> {
        if !options.authorize {
            return Ok(None);
        }
        let store = Store::open(dir, FILE)?;
        let rules = RwLock::new(Arc::new(Rules::new(&store.cached())));
        let super_users = options.super_users.clone();
        let allows_unknown = options.allow_without_rule;
        Ok(Some(Authorizer { store, rules, super_users, allows_unknown }))
    }

    fn is_super(&self, principal: &Principal) -> bool {
        self.super_users.iter().any(|user| principal.is_allowed_as(user))
    }

    /// All rules, for tools.
    pub(crate) fn all(&self) -> Arc<BTreeSet<Rule>> {
        self.store.cached()
    }

    /// Changes them: they are written, and hold from then on.
    pub(crate) fn change<R>(&self, change: impl FnOnce(&mut BTreeSet<Rule>) -> R) -> io::Result<R> {
        let result = self.store.change::<R, io::Error>(|all| Ok(change(all)))?;
        *self.rules.write() = Arc::new(Rules::new(&self.store.cached()));
        Ok(result)
    }

    pub(super) fn set_from_image(&self, all: BTreeSet<Rule>) {
        let rules = Arc::new(Rules::of_cluster(&all));
        self.store.replace(all);
        *self.rules.write() = rules;
    }
}

impl Access {
    /// Of a user at a host. Before the login there is no user, who may do nothing then.
    pub(crate) fn new(
        authorizer: Option<&Arc<Authorizer>>,
        user: Option<&Arc<Principal>>,
        host: &Arc<str>,
    ) -> Access {
        let limits = authorizer.map(|authorizer| Limits {
            authorizer: Arc::clone(authorizer),
            rules: Arc::clone(&authorizer.rules.read()),
            user: user.cloned(),
            host: Arc::clone(host),
        });
        Access { limits }
    }

    pub(crate) fn topic(&self, operation: Operation, name: &str) -> Result<(), Code> {
        self.check(operation, acls::TOPIC, name, Code::TopicAuthorizationFailed)
    }

    pub(crate) fn group(&self, operation: Operation, id: &str) -> Result<(), Code> {
        self.check(operation, acls::GROUP, id, Code::GroupAuthorizationFailed)
    }

    pub(crate) fn transactional_id(&self, operation: Operation, id: &str) -> Result<(), Code> {
        let code = Code::TransactionalIdAuthorizationFailed;
        self.check(operation, acls::TRANSACTIONAL_ID, id, code)
    }

    pub(crate) fn cluster(&self, operation: Operation) -> Result<(), Code> {
        self.check(operation, acls::CLUSTER, CLUSTER_NAME, Code::ClusterAuthorizationFailed)
    }

    /// Whether there may be a topic with which this is allowed.
    pub(crate) fn any_topic(&self, operation: Operation) -> bool {
        let Some(limits) = &self.limits else { return true };
        // A name that no rule is about, unless it is about all.
        self.topic(operation, "\0").is_ok() || {
            limits.requester().is_some_and(|requester| {
                limits.authorizer.is_super(requester.principal)
                    || limits.rules.allows_any(requester, operation, acls::TOPIC)
            })
        }
    }

    /// A principal with Create on the cluster may create any topic.
    pub(crate) fn create_topic(&self, name: &str) -> Result<(), Code> {
        self.cluster(Operation::Create).or_else(|_| self.topic(Operation::Create, name))
    }

    /// Whether there are rules that hold for this client.
    pub(crate) fn is_limited(&self) -> bool {
        self.limits.is_some()
    }

    /// Whether both are of the same user under the same ACLs, and so allow the same.
    pub(crate) fn is_same_as(&self, other: &Access) -> bool {
        let identity = |access: &Access| {
            let Limits { rules, user, .. } = access.limits.as_ref()?;
            Some((Arc::as_ptr(rules), user.as_ref().map(Arc::as_ptr)))
        };
        identity(self) == identity(other)
    }

    /// The authorized operations among these, as the bit field of Kafka's responses.
    pub(crate) fn allowed_of(
        &self,
        bits: i32,
        check: impl Fn(Operation) -> Result<(), Code>,
    ) -> i32 {
        if !self.is_limited() {
            return bits;
        }
        let allowed = Operation::ALL.into_iter().filter(|operation| check(*operation).is_ok());
        bits & allowed.fold(0, |all, operation| all | 1 << operation as i32)
    }

    fn check(
        &self,
        operation: Operation,
        resource_type: i8,
        name: &str,
        code: Code,
    ) -> Result<(), Code> {
        let Some(limits) = &self.limits else { return Ok(()) };
        let requester = limits.requester().ok_or(code)?;
        let is_allowed = limits.authorizer.is_super(requester.principal)
            || match limits.rules.decide(requester, operation, resource_type, name) {
                Decision::Allowed => true,
                Decision::Denied => false,
                Decision::Unknown => limits.authorizer.allows_unknown,
            };
        if !is_allowed {
            let (principal, host) = (requester.principal.text(), requester.host);
            tracing::debug!(principal, host, ?operation, ?code, name, "authorization denied");
        }
        is_allowed.then_some(()).ok_or(code)
    }
}

impl Limits {
    /// `None` before the login.
    fn requester(&self) -> Option<Requester<'_>> {
        Some(Requester { principal: self.user.as_deref()?, host: &self.host })
    }
}
