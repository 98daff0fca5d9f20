//! What `copy restore` restores, in both programs.

/// The objects of a restore, and their bucket.
#[derive(Debug, Clone, Default, clap::Args)]
#[group(skip)]
#[command(group = clap::ArgGroup::new("what").required(true).args(["all", "bucket"]))]
pub struct RestoreTarget {
    /// Restore every bucket of the copy
    #[arg(long)]
    pub all: bool,
    /// Restore this bucket
    #[arg(long, value_parser = bucket)]
    pub bucket: Option<String>,
    /// Restore only this object of the bucket
    #[arg(long, requires = "bucket", conflicts_with = "all", allow_hyphen_values = true)]
    pub key: Option<String>,
    /// The version of that object, as `versions` lists it [default: the newest]
    #[arg(long, requires = "key", conflicts_with_all = ["run", "all"])]
    pub version: Option<String>,
    /// The state after this run, as `runs` lists it [default: the latest state]
    #[arg(long)]
    pub run: Option<String>,
    /// Write to this bucket instead
    #[arg(long, value_name = "BUCKET", requires = "bucket", conflicts_with = "all", value_parser = bucket)]
    pub to: Option<String>,
}

/// Checks the name of a bucket, which becomes part of a path.
pub fn bucket(name: &str) -> Result<String, &'static str> {
    if name.contains('/') || name.chars().all(|it| it == '.') {
        return Err("it is not the name of a bucket; name an object with --key");
    }
    Ok(name.to_owned())
}

impl RestoreTarget {
    /// The flags that give this value.
    pub fn words(&self) -> Vec<String> {
        let flags = [
            ("bucket", &self.bucket),
            ("key", &self.key),
            ("version", &self.version),
            ("run", &self.run),
            ("to", &self.to),
        ];
        let given =
            flags.into_iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?)));
        self.all.then(|| "--all".to_owned()).into_iter().chain(given).collect()
    }
}
