//! Why a broker does not start or ends, and Kafka's codes for what the engine says (Kafka: `Errors`).

#![forbid(unsafe_code)]

use loglane::ProducerFault;
use loglane::format::BatchFault;
use loglane_protocol::ResponseError as Code;
use std::fmt;
use std::net::SocketAddr;

/// Why a broker did not start, or ended.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The engine's own error, which says what to do.
    Engine(loglane::Error),
    /// It cannot listen there.
    Listen {
        /// The address asked for.
        address: SocketAddr,
        /// What the system said.
        source: std::io::Error,
    },
    /// Certificates or keys cannot be used, for the reason given.
    Tls(String),
    /// A setting that does not fit, with what to do about it.
    Setting(String),
    /// The broker cannot join its Apache Kafka cluster.
    Cluster {
        /// The reason.
        why: String,
        /// What to do about it.
        help: String,
    },
    /// The broker had ended by itself, for the reason given: a fault in the program. What it had acknowledged is on disk.
    Fault(String),
    /// The system refused something else.
    Io(std::io::Error),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Engine(error) => error.fmt(f),
            Error::Listen { address, source } => write!(f, "cannot listen on {address}: {source}"),
            Error::Tls(reason) => f.write_str(reason),
            Error::Setting(why) => f.write_str(why),
            Error::Cluster { why, help } => write!(f, "{why}: {help}"),
            Error::Fault(why) => write!(f, "the broker had ended by itself: {why}"),
            Error::Io(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Engine(error) => Some(error),
            Error::Listen { source: error, .. } | Error::Io(error) => Some(error),
            Error::Tls(_) | Error::Setting(_) | Error::Cluster { .. } | Error::Fault(_) => None,
        }
    }
}

impl From<loglane::Error> for Error {
    fn from(error: loglane::Error) -> Error {
        Error::Engine(error)
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Error {
        Error::Io(error)
    }
}

impl Error {
    pub(crate) fn cluster(why: impl Into<String>, help: impl Into<String>) -> Error {
        Error::Cluster { why: why.into(), help: help.into() }
    }
}

/// Why a request is refused: for the client's program, and for its user.
pub(crate) type Refused = (Code, Option<String>);

/// Puts the code and the message of a refusal into a response, or into a part of one.
macro_rules! refused {
    ($response:expr, $refusal:expr) => {{
        let (code, message): $crate::error::Refused = $refusal.into();
        $response.with_error_code(code.code()).with_error_message(message.map(Into::into))
    }};
}
pub(crate) use refused;

/// The code that a response has for a result.
pub(crate) fn error_code<T>(result: Result<T, Code>) -> i16 {
    result.err().map_or(0, |code| code.code())
}

/// A request that does not follow its schema. Its connection ends, as with Kafka.
pub(crate) struct Unreadable(pub(crate) String);

impl From<loglane_protocol::Error> for Unreadable {
    fn from(error: loglane_protocol::Error) -> Unreadable {
        Unreadable(error.to_string())
    }
}

/// An error of the engine as a client is told.
pub(crate) fn described(error: loglane::Error) -> Refused {
    (code_of(&error), Some(error.to_string()))
}

/// Kafka's code for an error of the engine. What a client cannot mend is written to the log.
pub(crate) fn code_of(error: &loglane::Error) -> Code {
    use loglane::Error as E;
    let code = match error {
        E::Config { .. } => Code::InvalidConfig,
        E::TopicName { .. } => Code::InvalidTopicException,
        E::NotFound { .. } => Code::UnknownTopicOrPartition,
        E::AlreadyExists { .. } => Code::TopicAlreadyExists,
        E::InvalidBatch { fault, .. } => code_of_fault(fault),
        E::TooLarge { .. } => Code::MessageTooLarge,
        E::OffsetOutOfRange { .. } | E::Truncated { .. } => Code::OffsetOutOfRange,
        E::EpochFenced { .. } => Code::FencedLeaderEpoch,
        E::Producer { fault, .. } => code_of_producer(fault),
        E::Pinned { .. } => Code::PolicyViolation,
        // Clients try again after these.
        E::Busy { .. } | E::Timeout { .. } => Code::RequestTimedOut,
        E::Closed { .. } => Code::NotLeaderOrFollower,
        E::Damaged { .. } => Code::CorruptMessage,
        _ => Code::KafkaStorageError,
    };
    if matches!(code, Code::KafkaStorageError | Code::CorruptMessage) {
        tracing::error!(%error, "a request failed");
    }
    code
}

fn code_of_fault(fault: &BatchFault) -> Code {
    match fault {
        BatchFault::Crc { .. } | BatchFault::Truncated { .. } | BatchFault::Empty => {
            Code::CorruptMessage
        }
        BatchFault::Timestamp { .. } => Code::InvalidTimestamp,
        _ => Code::InvalidRecord,
    }
}

fn code_of_producer(fault: &ProducerFault) -> Code {
    match fault {
        ProducerFault::Sequence { .. } => Code::OutOfOrderSequenceNumber,
        ProducerFault::Epoch { .. } => Code::InvalidProducerEpoch,
        ProducerFault::CoordinatorEpoch { .. } => Code::TransactionCoordinatorFenced,
        _ => Code::InvalidTxnState,
    }
}
