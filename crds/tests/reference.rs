//! Checks that the generated reference and the chart's list of annotations are up to date.

use holdfast_crds::operations::requests::RemovalRequestKind;

fn assert_up_to_date(file: &str, generated: &str) {
    let path = format!("{}/../{file}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("HOLDFAST_UPDATE").is_some() {
        std::fs::write(&path, generated).unwrap();
    }
    assert!(
        std::fs::read_to_string(&path).unwrap() == generated,
        "{file} is outdated: run HOLDFAST_UPDATE=1 cargo test --workspace --test crds reference::"
    );
}

#[test]
fn the_reference_is_up_to_date() {
    for (path, text) in holdfast_crds::resources::reference::pages().unwrap() {
        assert_up_to_date(&format!("docs/src/{path}"), &text);
    }
}

#[test]
fn each_kind_has_a_page_with_its_spec_and_its_status() {
    let pages = holdfast_crds::resources::reference::pages().unwrap();
    for definition in holdfast_crds::resources::crd::all(None).unwrap() {
        let path = format!("reference/{}.md", definition.spec.names.kind.to_lowercase());
        let (_, text) = pages.iter().find(|(name, _)| *name == path).unwrap_or_else(|| panic!("no {path}"));
        assert!(text.contains("| `spec.") && text.contains("| `status."), "{path}");
    }
}

#[test]
fn the_charts_list_of_annotations_is_up_to_date() {
    let list = holdfast_crds::resources::reference::validated_annotations();
    assert_up_to_date("charts/garage-holdfast/files/validated-annotations.yaml", &list);
}

#[test]
fn the_charts_list_of_removal_annotations_is_up_to_date() {
    let keys: Vec<_> = RemovalRequestKind::all().map(|kind| format!("- {}\n", kind.key())).collect();
    let list =
        format!("# Generated from crds/src/operations/requests/table.rs. Do not edit.\n{}", keys.concat());
    assert_up_to_date("charts/garage-holdfast/files/removal-annotations.yaml", &list);
}

#[test]
fn fields_that_are_never_populated_say_so() {
    let page = holdfast_crds::resources::reference::page().unwrap();
    for field in
        ["status.lifecycleStatus", "status.totalNodes", "status.storedData", "status.repairInProgress"]
    {
        let line =
            page.lines().find(|l| l.contains(&format!("`{field}`"))).unwrap_or_else(|| panic!("{field}"));
        assert!(line.contains("never populated"), "{line}");
    }
}
