//! The decisions of `replace-disk`, on a site of three members of either kind.
#![allow(clippy::unwrap_used, clippy::panic)]

mod beginning;
mod content;
mod requests;
mod steps;
mod successor;
mod turn;
mod world;

use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::replace_disk::Step;
use serde_json::{Value, from_value, json};

use self::world::{CLAIMS, POOL, World, at};
use super::begin;
use super::next::Consent;
use crate::site_requests::machines::Machine;
use crate::site_requests::{self, Error};
use crate::testing::fixtures::objects::{self as fixtures, id};
