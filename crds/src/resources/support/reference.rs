//! The tables as a page of the reference.

use std::fmt::Write as _;

use super::{CLUSTER, NODE, Row, Support, Values};
use crate::resources::convert::fields::FLAT;

fn listed(names: impl Iterator<Item = String>) -> String {
    names.map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

/// The page "Supported fields", without its heading.
pub(crate) fn section() -> String {
    let mut out = String::from(
        "\nAdmission, `lint` and the condition `UnsupportedFields` name each field that an object uses and that the operator does not \
         run. A field that is not listed here is kept and ignored. \"Blocks migration\" means that a running site that relies on the \
         field could break without it.\n",
    );
    table(&mut out, "GarageCluster", CLUSTER);
    let flat = listed(FLAT.iter().map(ToString::to_string));
    let _ = writeln!(
        out,
        "\nThe paths are those of v1beta2. In v1beta1, these fields of `spec.storage` are directly in `spec`: {flat}."
    );
    table(&mut out, "GarageNode", NODE);
    out
}

fn table(out: &mut String, kind: &str, rows: &[Row]) {
    let _ = writeln!(out, "\n## {kind}\n\n| in | fields | run | remarks |\n| --- | --- | --- | --- |");
    let mut rows: Vec<&Row> = rows.iter().collect();
    rows.sort_by_key(|row| matches!(row.support, Support::Run(_)));
    for row in rows {
        let parents = listed(
            row.parents.iter().map(|parent| format!("spec.{parent}").trim_end_matches('.').to_owned()),
        );
        let fields = listed(row.fields.iter().map(ToString::to_string));
        let (run, remark) = match &row.support {
            Support::Run(remark) => ("yes".to_owned(), (*remark).to_owned()),
            Support::Limited(limit) => {
                let run = match limit.values {
                    Values::Any | Values::Present if limit.when.is_empty() => "no".to_owned(),
                    Values::Any | Values::Present => format!("not {}", limit.when),
                    Values::Only(value) => format!("except `{value}` {}", limit.when).trim_end().to_owned(),
                    Values::Missing => "yes".to_owned(),
                };
                let blocks = match limit.values {
                    _ if !limit.forbids_migration => "",
                    Values::Missing => "**Blocks migration if it is missing.** ",
                    _ => "**Blocks migration.** ",
                };
                let mut letters = limit.effect.chars();
                let first: String = letters.next().into_iter().flat_map(char::to_uppercase).collect();
                (run, format!("{blocks}{first}{}.", letters.as_str()))
            }
        };
        let _ = writeln!(out, "| {parents} | {fields} | {run} | {remark} |");
    }
}
