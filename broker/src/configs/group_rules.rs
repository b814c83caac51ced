//! What settings say of groups: how they share out work, and what their members may do (Kafka: `GroupCoordinatorConfig`).

#![forbid(unsafe_code)]

/// A way to share out partitions among members of the consumer protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Assignor {
    /// Everybody has as many as the others, and keeps what it has.
    Uniform,
    /// Everybody has the same range of each topic.
    Range,
}

impl Assignor {
    pub(crate) const ALL: [Assignor; 2] = [Assignor::Uniform, Assignor::Range];
    /// What the broker's setting may have: names, and Kafka's classes.
    pub(crate) const SETTINGS: &'static [&'static str] = &[
        "uniform",
        "range",
        "org.apache.kafka.coordinator.group.assignor.UniformAssignor",
        "org.apache.kafka.coordinator.group.assignor.RangeAssignor",
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    pub(crate) fn find(name: &str) -> Option<Assignor> {
        Assignor::ALL.into_iter().find(|assignor| assignor.name() == name)
    }

    pub(crate) fn from_setting(text: &str) -> Option<Assignor> {
        let place = Assignor::SETTINGS.iter().position(|known| *known == text)?;
        Assignor::ALL.get(place % Assignor::ALL.len()).copied()
    }
}

/// Which groups with members may go over to the other protocol: Kafka's `group.consumer.migration.policy`. Empty groups always may.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum MigrationPolicy {
    #[default]
    Bidirectional,
    Upgrade,
    Downgrade,
    /// Nor may clients of the classic protocol join groups of the consumer protocol.
    Disabled,
}

impl MigrationPolicy {
    const ALL: [Self; 4] = [Self::Bidirectional, Self::Upgrade, Self::Downgrade, Self::Disabled];
    pub(crate) const NAMES: &'static [&'static str] =
        &["bidirectional", "upgrade", "downgrade", "disabled"];

    pub(crate) fn find(name: &str) -> Option<MigrationPolicy> {
        MigrationPolicy::ALL.into_iter().find(|policy| policy.name() == name)
    }

    pub(crate) fn name(self) -> &'static str {
        Self::NAMES.get(self as usize).copied().unwrap_or_default()
    }

    pub(crate) fn upgrades(self) -> bool {
        matches!(self, MigrationPolicy::Bidirectional | MigrationPolicy::Upgrade)
    }

    pub(crate) fn downgrades(self) -> bool {
        matches!(self, MigrationPolicy::Bidirectional | MigrationPolicy::Downgrade)
    }
}

/// What holds for a group of Kafka Streams, by the settings of the broker and its own.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StreamsRules {
    /// After which silence a member is given up.
    pub(crate) session_timeout_ms: i64,
    /// How often members are to be heard of.
    pub(crate) heartbeat_interval_ms: i32,
    /// How long the first member of a group waits for others.
    pub(crate) initial_delay_ms: i64,
    /// How long an assignment holds at least.
    pub(crate) assignment_interval_ms: i64,
    /// How many processes follow each task that has state, beside the one that has it.
    pub(crate) standbys: usize,
    /// Most of them that a group may ask for.
    pub(crate) standbys_max: usize,
    pub(crate) members_max: usize,
}

impl Default for StreamsRules {
    fn default() -> StreamsRules {
        StreamsRules {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            initial_delay_ms: 3_000,
            assignment_interval_ms: 1_000,
            standbys: 0,
            standbys_max: 2,
            members_max: usize::MAX,
        }
    }
}
