//! Tests the list of rules.

use super::*;

#[test]
fn the_required_rules_exist() {
    let logical = logical_rules();
    let physical = physical_rules_for_cutting();
    let names: Vec<&str> =
        logical.iter().map(|rule| rule.name()).chain(physical.iter().map(|rule| rule.name())).collect();
    for name in REQUIRED {
        assert!(names.contains(name), "there is no rule {name}");
    }
}

#[test]
fn ours_run_before_distribution_is_decided() {
    let rules = physical_rules_for_cutting();
    let at = |name| rules.iter().position(|rule| rule.name() == name);
    assert!(at("EnsureRequirements").is_some());
    assert!(at("partitionwise_unions") < at("EnsureRequirements"));
    assert!(at("join_selection") < at("join_order"));
    assert!(at("join_order") < at("unmatched_build_rows"));
    assert_eq!(at("runtime_filters"), Some(rules.len() - 1));
}
