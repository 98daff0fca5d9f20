//! The annotations with which an administrator requests a disk replacement, and confirms what the operator cannot know.

use std::fmt;
use std::str::FromStr;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Selection;
use crate::ids::{KubernetesNodeName, MemberName, NodeId};
use crate::names::annotation::cluster as key;
use crate::operations::requests::{Acknowledgement, InvalidRequest, ReplaceRequest};
use crate::reports::cluster_status::UNSEEN;
use crate::resources::v1beta2::GarageCluster;

/// What is escaped in a directory, so that it stays one word.
const IN_A_WORD: &AsciiSet = &CONTROLS.add(b' ').add(b'%');
const LONGEST_TOKEN: usize = 63;
const WORDS: &str = "use token=TEXT, new=DISKS, to-node=NODE, add-first, pause, content or allow-system-disk=DIRECTORY, separated by spaces";

/// The value of `replace-disk-request`: `MEMBER/IDENTITY`, followed by options that are named as the flags of `replace-disk`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskRequest {
    /// Whose disks are replaced.
    pub member: MemberName,
    /// The identity that it has.
    pub identity: NodeId,
    /// Tells this request from an earlier one for the same identity. It may be empty.
    pub token: String,
    /// Which disks.
    pub new: Selection,
    /// The Node to which the member moves.
    pub to_node: Option<KubernetesNodeName>,
    /// The member gets a successor, although the site could spare it.
    pub add_first: bool,
    /// New claims wait for a physical swap.
    pub pause: bool,
    /// Every block is read first.
    pub content: bool,
    /// The directories of a pool that need no disk of their own.
    pub on_system_disk: Vec<String>,
}

impl DiskRequest {
    /// For all disks of this identity.
    pub const fn new(member: MemberName, identity: NodeId, token: String) -> Self {
        Self {
            member,
            identity,
            token,
            new: Selection::All,
            to_node: None,
            add_first: false,
            pause: false,
            content: false,
            on_system_disk: Vec::new(),
        }
    }

    /// What identifies the request, whatever its options: `IDENTITY` or `IDENTITY/TOKEN`.
    pub fn key(&self) -> String {
        if self.token.is_empty() {
            self.identity.to_string()
        } else {
            format!("{}/{}", self.identity, self.token)
        }
    }

    fn set(&mut self, word: &str) -> Result<(), String> {
        let (name, value) = word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
        match (name.to_ascii_lowercase().as_str(), value) {
            ("token", Some(token)) => {
                let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte);
                if !(1..=LONGEST_TOKEN).contains(&token.len()) || !token.bytes().all(is_plain) {
                    return Err(format!(
                        "a token has 1 to {LONGEST_TOKEN} letters, digits or characters of -_.:"
                    ));
                }
                token.clone_into(&mut self.token);
            }
            ("new", Some(disks)) => self.new = disks.parse()?,
            ("to-node", Some(node)) => self.to_node = Some(node.parse().map_err(|error| format!("{error}"))?),
            ("add-first", None) => self.add_first = true,
            ("pause", None) => self.pause = true,
            ("content", None) => self.content = true,
            ("allow-system-disk", Some(path)) => {
                let path = percent_decode_str(path).decode_utf8().map_err(|error| error.to_string())?;
                self.on_system_disk.push(path.into_owned());
            }
            _ => return Err(WORDS.to_owned()),
        }
        Ok(())
    }
}

impl FromStr for DiskRequest {
    type Err = InvalidRequest;

    fn from_str(value: &str) -> Result<Self, Self::Err> {
        let mut words = value.split_whitespace();
        let ReplaceRequest { pair: member, old_node_id } = words.next().unwrap_or_default().parse()?;
        let (mut request, mut seen) = (Self::new(member, old_node_id, String::new()), Vec::new());
        for word in words {
            let name = word.split('=').next().unwrap_or_default().to_ascii_lowercase();
            let result =
                if seen.contains(&name) { Err("it is given twice".to_owned()) } else { request.set(word) };
            result.map_err(|why| InvalidRequest::Option { word: word.to_owned(), why })?;
            seen.extend((name != "allow-system-disk").then_some(name));
        }
        Ok(request)
    }
}

impl fmt::Display for DiskRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let options = [
            (!self.token.is_empty()).then(|| format!("token={}", self.token)),
            (self.new != Selection::All).then(|| format!("new={}", self.new)),
            self.to_node.as_ref().map(|node| format!("to-node={node}")),
            self.add_first.then(|| "add-first".to_owned()),
            self.pause.then(|| "pause".to_owned()),
            self.content.then(|| "content".to_owned()),
        ];
        let directories = self
            .on_system_disk
            .iter()
            .map(|it| format!("allow-system-disk={}", utf8_percent_encode(it, IN_A_WORD)));
        write!(f, "{}/{}", self.member, self.identity)?;
        options.into_iter().flatten().chain(directories).try_for_each(|word| write!(f, " {word}"))
    }
}

/// Something that only an administrator can know or decide.
///
/// The answer is an annotation whose value is the member's identity and the occasion, so one that was left over confirms nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum Question {
    /// The member may be stopped without a proof.
    Unverified,
    /// Its machine is powered off.
    NodeIsOff,
    /// The new disks are in place.
    Swapped,
}

impl Question {
    /// Every question.
    pub const ALL: [Self; 3] = [Self::Unverified, Self::NodeIsOff, Self::Swapped];

    /// The annotation that answers it.
    pub const fn key(self) -> &'static str {
        match self {
            Self::Unverified => key::REPLACE_DISK_UNVERIFIED,
            Self::NodeIsOff => key::REPLACE_DISK_NODE_IS_OFF,
            Self::Swapped => key::REPLACE_DISK_SWAPPED,
        }
    }

    /// The flag of `replace-disk` that answers it.
    pub const fn flag(self) -> &'static str {
        match self {
            Self::Unverified => "--unverified",
            Self::NodeIsOff => "--node-is-off",
            Self::Swapped => "--swapped",
        }
    }

    /// What is at stake, up to the place where the way to confirm follows.
    pub const fn stake(self) -> &'static str {
        match self {
            Self::Unverified => {
                "Without a proof, data that only this member has is unavailable, and is lost if you wipe its old disks. To continue \
                 without a proof"
            }
            Self::NodeIsOff => {
                "Declaring the Node out of service removes all its Pods and detaches their volumes, which can corrupt data if the machine \
                 still runs. If you have made sure that it is powered off"
            }
            Self::Swapped => "When the new disks are in place",
        }
    }

    /// Whether its annotation has exactly this value.
    pub fn is_answered(self, cluster: &GarageCluster, expected: &str) -> bool {
        cluster.annotation(self.key()).is_some_and(|value| value.trim().eq_ignore_ascii_case(expected))
    }
}

/// V1: a confirmation begins with an identity.
pub(crate) fn check_confirmation(value: &str) -> Result<(), InvalidRequest> {
    value.trim().split('/').next().unwrap_or_default().parse::<Acknowledgement>().map(drop)
}

impl GarageCluster {
    /// The request to replace disks. An empty value is none.
    pub fn disk_request(&self) -> Option<Result<DiskRequest, InvalidRequest>> {
        self.annotation(key::REPLACE_DISK_REQUEST).filter(|value| !value.trim().is_empty()).map(str::parse)
    }

    /// The request to replace disks, if no replacement has begun for it and it is not spent.
    pub fn new_disk_request(&self) -> Option<DiskRequest> {
        let request = self.disk_request()?.ok()?;
        let has_begun = self.disk_replacement().is_some_and(|record| record.answers(&request));
        // Before the first reconcile, nothing says yet that a request from the site's manifest is spent.
        let status = self
            .status
            .as_ref()
            .filter(|it| it.observed_generation != Some(UNSEEN) || !it.conditions.is_empty())?;
        let is_spent = status.spent_requests.as_ref().is_some_and(|it| it.has_disk_request(&request));
        (!has_begun && !is_spent && !self.has_outdated_refusal()).then_some(request)
    }
}
