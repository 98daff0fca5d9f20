//! A bucket with many objects, some of them overwritten or deleted, and the check that each is as Garage acknowledged it.
//!
//! The state of an object follows from its number. Most objects are stored inline, so that the tables are large and the disks are not.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use crate::error::{Error, Result};
use crate::load::{Store, content};

/// Requests in flight.
const AT_ONCE: usize = 8;
/// Every object with a multiple of this number has a block. It is prime, so some of those are overwritten and some deleted.
const WITH_BLOCK: usize = 41;

/// The objects of one bucket.
pub struct Population {
    store: Arc<Store>,
    written: usize,
}

/// What a read returned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reading {
    /// The acknowledged content, or 404 for a deleted object.
    Correct,
    /// 404 for an object that exists, other content, or a deleted object.
    Wrong(String),
    /// No answer, or an error that a client would not take for an answer.
    Failed(String),
}

impl Population {
    /// Writes so many objects that `objects` remain after one in twenty was deleted. Another one in twenty is overwritten.
    pub async fn write(store: Arc<Store>, objects: usize) -> Result<Self> {
        let population = Self { store, written: objects + objects.div_ceil(19) };
        let writes = stream::iter(0..population.written).map(|number| population.write_one(number));
        writes.buffer_unordered(AT_ONCE).try_collect::<()>().await?;
        Ok(population)
    }

    async fn write_one(&self, number: usize) -> Result<()> {
        let (key, first) = (key(number), version(number, 0));
        self.store.put(&key, first.clone()).await?;
        match expected(number) {
            None => self.store.delete(&key).await,
            Some(last) if last != first => self.store.put(&key, last).await,
            Some(_) => Ok(()),
        }
    }

    /// The bucket.
    pub const fn store(&self) -> &Arc<Store> {
        &self.store
    }

    /// How many keys were written, including the deleted ones.
    pub const fn keys(&self) -> usize {
        self.written
    }

    /// Reads one object through the next endpoint of the store.
    pub async fn read(&self, number: usize) -> Reading {
        let key = key(number);
        match (self.store.get(&key).await, expected(number)) {
            (Ok(found), Some(wanted)) if found == wanted => Reading::Correct,
            (Ok(_), Some(_)) => Reading::Wrong(format!("{key} has other content")),
            (Ok(_), None) => Reading::Wrong(format!("{key} was deleted and is back")),
            (Err(error), wanted) => match (error.to_string(), wanted) {
                (text, None) if text.ends_with("404 Not Found") => Reading::Correct,
                (text, Some(_)) if text.ends_with("404 Not Found") => Reading::Wrong(text),
                // A member without a role knows no key, and clients do not retry its answer.
                (text, _) if text.ends_with("403 Forbidden") => Reading::Wrong(text),
                (text, _) => Reading::Failed(text),
            },
        }
    }

    /// Reads every object, and returns how many exist. The error names the first that are missing, different or back.
    pub async fn verify(&self) -> Result<usize> {
        let readings = stream::iter(0..self.written).map(|number| self.read(number)).buffered(AT_ONCE);
        let bad = readings.filter_map(async |reading| match reading {
            Reading::Correct => None,
            Reading::Wrong(why) | Reading::Failed(why) => Some(why),
        });
        let bad: Vec<String> = bad.collect().await;
        if bad.is_empty() {
            return Ok((0..self.written).filter(|number| !is_deleted(*number)).count());
        }
        let first = bad.iter().take(5).cloned().collect::<Vec<_>>().join("\n");
        Err(Error::other(format!("{} of {} objects are not as written:\n{first}", bad.len(), self.written)))
    }
}

fn key(number: usize) -> String {
    format!("population/{number:06}")
}

const fn is_deleted(number: usize) -> bool {
    number % 20 == 19
}

fn version(number: usize, overwritten: u8) -> Bytes {
    let size = if number.is_multiple_of(WITH_BLOCK) { 8 << 10 } else { 64 };
    content(&format!("{} {overwritten}", key(number)), size)
}

/// The acknowledged content; `None` if the object was deleted.
fn expected(number: usize) -> Option<Bytes> {
    (!is_deleted(number)).then(|| version(number, u8::from(number % 20 == 9)))
}
