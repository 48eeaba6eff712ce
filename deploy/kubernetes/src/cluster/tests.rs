//! Tests of what a cluster specification becomes. `integration/tests/kubernetes` shows that Kubernetes runs
//! it.

use thalweg_deploy::application::Script;

use super::*;
use crate::error::Error;

fn layout(attached: Option<bool>, set: &[(&str, &str)]) -> Result<ClusterLayout, Error> {
    let base = [
        ("kubernetes.cluster-id", "c"),
        ("kubernetes.container.image.ref", "image"),
        ("security.cluster.secret", "hunter2"),
        ("security.admin-token", "hunter2"),
    ];
    let script = |attached| Script { name: "../my $(job).sql".into(), text: "-- hunter2".into(), attached };
    let options = base.iter().chain(set).copied().collect();
    let spec = ClusterSpec { options, script: attached.map(script), binary: Default::default() };
    ClusterLayout::new(&ClusterId::from_options(&spec.options)?, "ns", &spec)
}

#[test]
fn only_an_attached_application_defaults_to_one_pod() {
    let shape = |attached, set| {
        let layout = layout(attached, set).unwrap();
        (layout.members, layout.volume_bytes, layout.member.pod.to_string().contains("--workers=1"))
    };
    assert_eq!(shape(Some(true), &[]), (1, 0, true));
    assert_eq!(shape(Some(true), &[("kubernetes.jobmanager.with-worker", "false")]), (1, 0, false));
    assert_eq!(shape(Some(true), &[("kubernetes.jobmanager.replicas", "3")]), (3, 1 << 30, false));
    assert_eq!(shape(Some(false), &[]), (3, 1 << 30, false));
    assert_eq!(shape(None, &[]), (3, 1 << 30, false));

    let config = |attached| layout(attached, &[("taskmanager.numberOfTaskSlots", "2")]).unwrap().config_files;
    assert!(config(Some(true))["config.yaml"].contains("parallelism.default: '2'"));
    assert!(!config(Some(false))["config.yaml"].contains("parallelism.default"));
}

#[test]
fn secrets_and_the_script_are_only_in_the_secret() {
    let layout = layout(Some(false), &[("s3.secret-key", "hunter2"), ("rest.token", "hunter2")]).unwrap();
    let set = manifests::stateful_set(&layout).to_string();
    assert!(!format!("{set} {:?}", layout.config_files).contains("hunter2"));
    assert!(set.contains("\"--script=/etc/thalweg-script/my___job_.sql\""), "{set}");
    assert!(layout.secrets.values().all(|secret| secret.contains("hunter2")));
}

#[test]
fn members_get_their_addresses_and_none_of_the_submitters_files() {
    let layout =
        layout(None, &[("kubernetes.config.file", "/home/me/config"), ("kubernetes.context", "mine")])
            .unwrap();
    let config: Options = serde_yaml_ng::from_str(&layout.config_files["config.yaml"]).unwrap();
    let members = "1@c-1.c.ns.svc:8081,2@c-2.c.ns.svc:8081,3@c-3.c.ns.svc:8081";
    assert_eq!(config.get(&options::HA_MEMBERS).unwrap(), members);
    assert!(!config.0.contains_key("kubernetes.config.file") && !config.0.contains_key("kubernetes.context"));
}

#[test]
fn mistakes_name_their_option() {
    for (name, value) in [
        ("kubernetes.jobmanager.replicas", "2"),
        ("kubernetes.jobmanager.cpu.amount", "-1"),
        ("kubernetes.rest-service.exposed.type", "Ingress"),
        ("taskmanager.numberOfTaskSlots", "0"),
    ] {
        let error = layout(None, &[(name, value)]).err().unwrap().to_string();
        assert!(error.starts_with(&format!("option `{name}` cannot be")), "{error}");
    }
}
