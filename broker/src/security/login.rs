//! The authentication of one connection: the state machine of the TLS and SASL handshakes, and the principal that results. With
//! `connections.max.reauth.ms` a client re-authenticates before its session expires, on the same connection and as the same principal.
//! Kafka's class for this is `SaslServerAuthenticator`.

#![forbid(unsafe_code)]

use super::listener::Sasl;
use super::scram::{Exchange, First};
use super::{ListenerSecurity, Mechanism, Principal, Users};
use crate::runtime;
use crate::sync::Mutex;
use loglane_protocol::ResponseError as Code;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// The least time between two re-authentications, as in Kafka, since checking a password is expensive.
const REAUTHENTICATION_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// All that a client learns of a token that is refused.
const INVALID_TOKEN: &str = r#"{"status":"invalid_token"}"#;
/// Java's clients count the end of a session in nanoseconds, which a token without a real end would overflow.
const SESSION_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Who is at the other end of a connection.
pub(crate) struct Login {
    state: Mutex<LoginState>,
    user: OnceLock<Arc<Principal>>,
    started: Instant,
    /// When the session expires, in milliseconds from `started`. 0 means never.
    ends_ms: AtomicU64,
}

struct LoginState {
    step: Step,
    /// By which the client has logged in.
    mechanism: Option<Sasl>,
    /// When the last re-authentication began.
    renewed: Option<Instant>,
}

enum Step {
    /// The TLS handshake is not complete. A client certificate may name the principal.
    Tls,
    /// The client has to choose a mechanism.
    Handshake,
    /// The client has to send the first message of its mechanism.
    First(Sasl, Form),
    /// The client has to acknowledge that its token is refused (RFC 7628, 3.2.3).
    Refused(String, Form),
    /// The client has to prove that it knows the password.
    Last(Box<Exchange>, Form),
    /// It is logged in, or has failed to.
    Over,
}

/// How messages of the mechanism are sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Form {
    /// In SaslAuthenticate requests.
    Request,
    /// Without any header, behind version 0 of SaslHandshake.
    Bare,
}

/// Why a login fails.
#[derive(Debug)]
pub(crate) struct Refusal {
    /// For the client, which learns no more than that.
    pub(crate) message: String,
    /// For the log.
    pub(crate) reason: String,
}

impl Refusal {
    pub(super) fn new(reason: &str) -> Refusal {
        let message = format!("Authentication failed: {reason}");
        Refusal { message, reason: reason.to_owned() }
    }

    fn of(mechanism: Mechanism, reason: String) -> Refusal {
        let message = match mechanism {
            Mechanism::Plain => "Authentication failed: Invalid username or password".to_owned(),
            _ => format!(
                "Authentication failed during authentication due to invalid credentials with SASL mechanism {}",
                mechanism.name()
            ),
        };
        Refusal { message, reason }
    }

    pub(super) fn wrong_password(mechanism: Mechanism, user: &str) -> Refusal {
        Refusal::of(mechanism, format!("wrong password for user {user:?}"))
    }

    fn unknown_user(mechanism: Mechanism, user: &str) -> Refusal {
        Refusal::of(mechanism, format!("no user {user:?} with {}", mechanism.name()))
    }
}

/// What a client gets for a message.
pub(crate) struct Reply {
    pub(crate) token: Vec<u8>,
    /// After which time it has to log in again; zero if never, or if it is not logged in yet.
    pub(crate) session: Duration,
}

impl Login {
    /// For a connection to a listener.
    pub(crate) fn new(security: &ListenerSecurity) -> Login {
        let (step, user) = match (security.sasl, &security.tls) {
            (true, _) => (Step::Handshake, OnceLock::new()),
            (false, Some(_)) => (Step::Tls, OnceLock::new()),
            (false, None) => (Step::Over, Arc::new(Principal::anonymous()).into()),
        };
        let state = Mutex::new(LoginState { step, mechanism: None, renewed: None });
        Login { state, user, started: runtime::now(), ends_ms: AtomicU64::new(0) }
    }

    /// The TLS handshake is complete. That authenticates the client if the listener has no SASL.
    ///
    /// # Errors
    /// If the certificate of the client does not tell whose it is.
    pub(crate) fn agreed(
        &self,
        security: &ListenerSecurity,
        certificate: Option<&[u8]>,
    ) -> io::Result<()> {
        let mut state = self.state.lock();
        if matches!(state.step, Step::Tls) {
            state.step = Step::Over;
            let user = security.user_of(certificate);
            let refused = |why| io::Error::new(io::ErrorKind::PermissionDenied, why);
            // Set once: no step leads here twice.
            let _ = self.user.set(Arc::new(user.map_err(refused)?));
        }
        Ok(())
    }

    /// Whether the client has to name a user before it gets anything.
    pub(crate) fn needs_password(&self) -> bool {
        self.user().is_none() && !matches!(self.state.lock().step, Step::Tls)
    }

    /// Who it is, when the login is done.
    pub(crate) fn user(&self) -> Option<&Arc<Principal>> {
        self.user.get()
    }

    /// Whether the session has expired.
    pub(crate) fn is_over_time(&self) -> bool {
        let ends_ms = self.ends_ms.load(Ordering::Relaxed);
        ends_ms != 0 && runtime::since(self.started) > Duration::from_millis(ends_ms)
    }

    /// How the next message of a mechanism comes; `None` if none is expected.
    pub(crate) fn form(&self) -> Option<Form> {
        match &self.state.lock().step {
            Step::First(_, form) | Step::Last(_, form) | Step::Refused(_, form) => Some(*form),
            Step::Tls | Step::Handshake | Step::Over => None,
        }
    }

    /// The client chooses a mechanism.
    pub(crate) fn choose(&self, name: &str, form: Form, offered: &[Sasl]) -> Result<(), Code> {
        let mut state = self.state.lock();
        let is_renewal = match state.step {
            Step::Handshake => false,
            Step::Over if self.ends_ms.load(Ordering::Relaxed) != 0 => true,
            _ => return Err(Code::IllegalSaslState),
        };
        if is_renewal {
            if state
                .renewed
                .is_some_and(|renewed| runtime::since(renewed) < REAUTHENTICATION_INTERVAL_MIN)
            {
                return Err(Code::IllegalSaslState);
            }
            state.renewed = Some(runtime::now());
        }
        let is_same = |mechanism: &&Sasl| !is_renewal || state.mechanism == Some(**mechanism);
        let found = offered.iter().find(|mechanism| mechanism.name() == name).filter(is_same);
        let mechanism = *found.ok_or(Code::UnsupportedSaslMechanism)?;
        state.step = Step::First(mechanism, form);
        Ok(())
    }

    /// Takes the next message of the client, and gives the one to answer with. This may take milliseconds.
    pub(crate) fn authenticate(
        &self,
        users: &Users,
        security: &ListenerSecurity,
        token: &[u8],
    ) -> Result<Reply, Refusal> {
        // An event loop that asks for the state does not wait until a password is checked.
        let step = std::mem::replace(&mut self.state.lock().step, Step::Over);
        match step {
            Step::First(mechanism @ Sasl::Password(Mechanism::Plain), _) => {
                let user = plain(users, security, token)?;
                self.done(mechanism, &user, Vec::new(), security.session(mechanism))
            }
            Step::First(Sasl::OAuthBearer, form) => self.take_token(security, token, form),
            Step::Refused(reason, _) => Err(Refusal { message: INVALID_TOKEN.to_owned(), reason }),
            Step::First(Sasl::Password(mechanism), form) => {
                let first = First::read(token)?;
                let credential = users.credential(&first.user, mechanism)?;
                let unknown = || Refusal::unknown_user(mechanism, &first.user);
                let credential = credential.ok_or_else(unknown)?;
                let (exchange, message) = first.challenge(mechanism, credential)?;
                self.state.lock().step = Step::Last(Box::new(exchange), form);
                Ok(Reply { token: message, session: Duration::ZERO })
            }
            Step::Last(exchange, _) => {
                let message = exchange.end(token)?;
                let mechanism = Sasl::Password(exchange.mechanism);
                self.done(mechanism, &exchange.user, message, security.session(mechanism))
            }
            Step::Tls | Step::Handshake | Step::Over => Err(Refusal::new("no login is under way")),
        }
    }

    /// The session of a token ends when the token expires, or earlier by `connections.max.reauth.ms`.
    fn take_token(
        &self,
        security: &ListenerSecurity,
        message: &[u8],
        form: Form,
    ) -> Result<Reply, Refusal> {
        let validator =
            security.tokens.as_ref().ok_or_else(|| Refusal::new("no login is under way"))?;
        match validator.check(message) {
            Ok(token) => {
                let limit =
                    Some(security.session(Sasl::OAuthBearer)).filter(|limit| !limit.is_zero());
                let session =
                    token.expires_in.clamp(Duration::from_millis(1), limit.unwrap_or(SESSION_MAX));
                self.done(Sasl::OAuthBearer, &token.subject, Vec::new(), session)
            }
            Err(reason) => {
                self.state.lock().step = Step::Refused(reason, form);
                Ok(Reply { token: INVALID_TOKEN.into(), session: Duration::ZERO })
            }
        }
    }

    fn done(
        &self,
        mechanism: Sasl,
        user: &str,
        token: Vec<u8>,
        session: Duration,
    ) -> Result<Reply, Refusal> {
        let before = self.user.get_or_init(|| Arc::new(Principal::new(user)));
        if before.name() != user {
            let reason = format!("a client that is {:?} cannot become {user:?}", before.name());
            return Err(Refusal::new(&reason));
        }
        self.state.lock().mechanism = Some(mechanism);
        if !session.is_zero() {
            let ends = runtime::since(self.started) + session;
            let ends_ms = u64::try_from(ends.as_millis()).unwrap_or(u64::MAX);
            self.ends_ms.store(ends_ms.max(1), Ordering::Relaxed);
        }
        Ok(Reply { token, session })
    }
}

/// Who logs in by PLAIN (RFC 4616): whom to act as, name and password, with a zero byte between.
fn plain(users: &Users, security: &ListenerSecurity, token: &[u8]) -> Result<String, Refusal> {
    let malformed = || Refusal::new("the message of PLAIN is malformed");
    let text = std::str::from_utf8(token).map_err(|_| malformed())?;
    let parts: Vec<&str> = text.split('\0').collect();
    let &[identity, user, password] = parts.as_slice() else { return Err(malformed()) };
    if user.is_empty() || password.is_empty() || ![user, ""].contains(&identity) {
        return Err(malformed());
    }
    let checked = |is_right| match is_right {
        true => Ok(user.to_owned()),
        false => Err(Refusal::wrong_password(Mechanism::Plain, user)),
    };
    if let Some(own) = &security.plain_users {
        let is_right = own.check(user, password);
        return is_right
            .map_or_else(|| Err(Refusal::unknown_user(Mechanism::Plain, user)), checked);
    }
    // Either credential tells whether the password is right.
    for mechanism in [Mechanism::ScramSha256, Mechanism::ScramSha512] {
        if let Some(credential) = users.credential(user, mechanism)? {
            return checked(credential.is_of(mechanism, password));
        }
    }
    Err(Refusal::unknown_user(Mechanism::Plain, user))
}
