use std::time::Duration;

use thalweg_deploy::system::Role;
use thalweg_graph::Options;
use thalweg_rpc::secret::ClusterSecret;

use super::{job_managers::SPREAD_WAIT, requests::USUAL_WAIT, *};
use crate::{
    calls::messages::{Admission, AttemptCredentials, Join},
    master::{
        quorum_planner::{Member, member_id},
        releases::CONFIRMATION_WAIT,
    },
    proto::*,
};

const SMALL: Shape = Shape { role: Role::Worker, slots: 1, memory_bytes: 1 << 30 };
const LARGE: Shape = Shape { memory_bytes: 1 << 40, ..SMALL };
const JOB_MANAGER: Shape = Shape { role: Role::JobManager, slots: 0, ..SMALL };

/// A registered application on the nodes `a:1` and `b:1`, with its anchor on the first.
struct Fixture {
    leader: Negotiation,
    members: Vec<Member>,
    now: Instant,
}

impl Fixture {
    fn new(options: &[(&str, &str)]) -> Self {
        let settings = Settings::from_options(&Options::from_iter(options.iter().copied())).unwrap();
        let seal = Cipher::new(&ClusterSecret::new("0123456789abcdef").unwrap());
        let (mut leader, now) = (Negotiation::new(Ledger::default(), &[], settings, seal), Instant::now());
        leader.topology.racks = ["a", "b"].map(|host| (format!("{host}:1"), format!("/{host}"))).into();
        leader.join(anchor(1), now);
        leader.adopt_successor();
        let resource_types = vec![ResourceTypeInfoProto { name: "gpu".to_owned() }];
        let queue = Some("root.etl".to_owned());
        leader.registered(Some(RegisterApplicationMasterResponseProto {
            queue,
            resource_types,
            ..Default::default()
        }));
        Self { leader, members: Vec::new(), now }
    }

    fn ask(&mut self, shapes: &[Shape], hosts: &[&str]) {
        let hosts: Vec<_> = hosts.iter().map(ToString::to_string).collect();
        let asks = (1..).zip(shapes).map(|(n, shape)| Ask {
            intent: IntentId(n),
            shape: *shape,
            hosts: hosts.clone(),
        });
        self.leader.obey(Order::Ask { asks: asks.collect(), excluded_hosts: BTreeSet::new() });
    }

    fn request(&mut self) -> AllocateRequestProto {
        self.leader.request("http://a:2", &self.members, self.now)
    }

    fn respond(&mut self, response: AllocateResponseProto) -> Vec<Event> {
        let response_id = self.leader.ledger.response_id.map(|id| id + 1);
        self.leader.allocated(AllocateResponseProto { response_id, ..response }, self.now);
        mem::take(&mut self.leader.events)
    }

    fn heartbeat(&mut self) -> AllocateRequestProto {
        let request = self.request();
        assert_eq!(self.respond(Default::default()), []);
        request
    }

    fn obtain(&mut self, shape: Shape, number: i64) -> Grant {
        self.ask(&[shape], &[]);
        let request = self.request();
        let Event::Granted { grant, .. } = self.respond(granting(&request, number)).remove(0) else {
            panic!()
        };
        self.ask(&[], &[]);
        grant
    }

    fn change_leader(&mut self, grants: &[Grant]) {
        let Negotiation { ledger, seal, settings, .. } = &self.leader;
        let notes =
            Ledger::default().catch_up(ledger, seal).into_iter().map(|(name, note)| (name, note.unwrap()));
        let read = Ledger::read(&notes.collect(), seal).unwrap();
        assert!(read == *ledger);
        self.leader = Negotiation::new(read, grants, settings.clone(), seal.clone());
    }

    fn node_calls(&mut self) -> Vec<(NodeCall, usize)> {
        self.leader.take_node_calls().iter().map(|batch| (batch.node_call, batch.containers.len())).collect()
    }
}

fn id(number: i64) -> ContainerId {
    format!("container_1_0001_01_{number:06}").parse().unwrap()
}

fn token(number: u8) -> Token {
    Token { identifier: vec![number], ..Default::default() }
}

fn anchor(attempt: u8) -> Join {
    let attempt_credentials = Some(AttemptCredentials { node: "a:1".to_owned(), token: token(attempt) });
    Join {
        container: ContainerId { attempt: attempt.into(), ..id(1) },
        address: "a:2".to_owned(),
        attempt_credentials,
    }
}

fn node_b() -> Option<NodeIdProto> {
    Some(NodeIdProto { host: Some("b".to_owned()), port: Some(1) })
}

fn container(number: i64) -> ContainerProto {
    ContainerProto {
        id: Some(id(number).to_proto()),
        node_id: node_b(),
        container_token: Some(token(0)),
        ..Default::default()
    }
}

fn granting(request: &AllocateRequestProto, number: i64) -> AllocateResponseProto {
    let allocation_request_id = request.ask[0].allocation_request_id;
    AllocateResponseProto {
        allocated_containers: vec![ContainerProto { allocation_request_id, ..container(number) }],
        nm_tokens: vec![NmTokenProto { node_id: node_b(), token: Some(token(0)) }],
        ..Default::default()
    }
}

/// Writes each row as `name=count`, in brackets if it does not let a container run there.
fn rows(request: &AllocateRequestProto) -> String {
    let rows = request.ask.iter().map(|row| {
        let text = format!("{}={}", row.resource_name(), row.num_containers());
        if row.relax_locality() { text } else { format!("({text})") }
    });
    rows.collect::<Vec<_>>().join(" ")
}

#[test]
fn a_count_is_sent_only_when_yarn_has_another() {
    let mut fixture = Fixture::new(&[]);
    fixture.ask(&[SMALL; 3], &["b"]);
    let first = fixture.heartbeat();
    assert_eq!(rows(&first), "b=3 b:1=3 (/b=3) (*=3)");
    assert_eq!(rows(&fixture.request()), "");
    fixture.respond(granting(&first, 2));
    fixture.ask(&[SMALL; 2], &["b"]);
    assert_eq!(rows(&fixture.heartbeat()), "");
    fixture.ask(&[SMALL; 2], &[]);
    assert_eq!(rows(&fixture.heartbeat()), "*=2 *=0");
    assert_eq!(rows(&fixture.request()), "");
    assert_eq!(fixture.respond(granting(&first, 3)), [Event::Found(fleet_id(id(3)))]);
}

#[test]
fn a_grant_without_a_request_id_is_matched_by_its_priority() {
    let mut fixture = Fixture::new(&[]);
    fixture.ask(&[SMALL, LARGE], &[]);
    for (row, number) in fixture.heartbeat().ask.into_iter().zip(2..) {
        let allocated_containers = vec![ContainerProto { priority: row.priority, ..container(number) }];
        let events = fixture.respond(AllocateResponseProto { allocated_containers, ..Default::default() });
        let [Event::Granted { grant, intent: Some(_) }] = &events[..] else { panic!("{events:?}") };
        assert_eq!(grant.shape.memory_bytes >> 20, row.capability.unwrap().memory() as u64);
    }
}

#[test]
fn an_application_asks_for_job_managers_once_it_has_a_worker() {
    let mut fixture = Fixture::new(&[]);
    fixture.leader.awaits_first_worker = true;
    fixture.ask(&[JOB_MANAGER], &[]);
    assert_eq!(rows(&fixture.heartbeat()), "");
    fixture.obtain(SMALL, 2);
    fixture.ask(&[JOB_MANAGER], &[]);
    assert!(rows(&fixture.heartbeat()).contains("*=1"));
}

#[test]
fn a_count_that_crossed_a_grant_is_corrected() {
    let mut fixture = Fixture::new(&[]);
    fixture.ask(&[SMALL; 2], &[]);
    let request = fixture.request();
    fixture.respond(granting(&request, 2));
    fixture.ask(&[SMALL], &[]);
    assert_eq!(rows(&fixture.request()), "*=1");
}

#[test]
fn a_new_leader_takes_the_replay_and_then_undoes_what_is_no_longer_wanted() {
    let mut fixture = Fixture::new(&[]);
    fixture.ask(&[SMALL; 2], &[]);
    fixture.leader.excluded_hosts.insert("a".to_owned());
    let lost = fixture.request();
    fixture.change_leader(&[]);
    fixture.leader.obey(Order::Release(fleet_id(id(9))));

    assert_eq!(fixture.request().response_id, lost.response_id);
    let events = fixture.respond(granting(&lost, 2));
    assert!(matches!(&events[..], [Event::Granted { grant, .. }] if grant.shape == SMALL));
    assert_eq!(fixture.leader.pause(), Duration::ZERO);
    let next = fixture.heartbeat();
    assert_eq!((rows(&next).as_str(), next.release.len()), ("*=0", 1));
    assert_eq!(next.blacklist_request.unwrap().blacklist_removals, ["a", "a:1"]);
    assert_eq!(fixture.leader.ledger.requested, Default::default());
}

#[test]
fn a_new_leader_launches_once_and_in_one_batch() {
    let mut fixture = Fixture::new(&[]);
    let grants = [2, 3].map(|number| fixture.obtain(SMALL, number));
    fixture.change_leader(&grants);
    for grant in grants.iter().chain(&grants) {
        fixture.leader.obey(Order::Launch { intent: IntentId(1), grant: grant.clone() });
    }
    assert_eq!(fixture.node_calls(), [(NodeCall::Start, 2)]);
}

#[test]
fn a_registration_resends_everything_and_checks_what_it_does_not_list() {
    let mut fixture = Fixture::new(&[]);
    _ = [2, 3].map(|number| fixture.obtain(SMALL, number));
    fixture.ask(&[SMALL], &[]);
    fixture.leader.obey(Order::Release(fleet_id(id(9))));
    fixture.heartbeat();

    let containers_from_previous_attempts = [1, 2, 7].map(container).into();
    fixture.leader.registered(Some(RegisterApplicationMasterResponseProto {
        containers_from_previous_attempts,
        ..Default::default()
    }));
    assert_eq!(fixture.leader.events, [Event::Found(fleet_id(id(7)))]);
    assert_eq!(fixture.node_calls(), [(NodeCall::Check, 1)]);
    let request = fixture.request();
    assert_eq!((request.response_id(), rows(&request).as_str(), request.release.len()), (0, "*=1", 1));
}

#[test]
fn a_wrong_response_id_keeps_the_replayed_grant_and_releases_the_missed() {
    let mut fixture = Fixture::new(&[]);
    fixture.obtain(SMALL, 2);
    fixture.ask(&[SMALL; 2], &[]);
    let asked = fixture.request();
    fixture.leader.resynchronize(8);
    assert_eq!(fixture.request().response_id(), 7);
    fixture.respond(granting(&asked, 4));
    let released = fixture.heartbeat().release;
    assert_eq!(
        [1, 2, 3, 4].map(|number| released.contains(&id(number).to_proto())),
        [false, false, true, false]
    );
    fixture.now += CONFIRMATION_WAIT;
    assert_eq!(fixture.heartbeat().release, []);
}

#[test]
fn only_the_rejected_shape_is_refused() {
    let mut fixture = Fixture::new(&[]);
    fixture.ask(&[SMALL, LARGE], &[]);
    let (mut events, mut accepted) = (Vec::new(), 0);
    for _ in 0..4 {
        let rows = fixture.request().ask;
        if rows.iter().any(|row| row.capability.as_ref().unwrap().memory() > 1024) {
            fixture.leader.rejected("too large");
        } else {
            accepted += rows.iter().map(ResourceRequestProto::num_containers).sum::<i32>();
            events.extend(fixture.respond(Default::default()));
        }
    }
    assert!(matches!(events[..], [Event::Refused { shape: LARGE, .. }]));
    assert_eq!(accepted, 1);
}

#[test]
fn workers_get_their_label_and_only_resource_types_that_exist() {
    let request_with = |resource_type| {
        let mut fixture = Fixture::new(&[
            ("yarn.taskmanager.node-label", "fast"),
            ("external-resources", "x"),
            ("external-resource.x.amount", "2"),
            ("external-resource.x.yarn.config-key", resource_type),
        ]);
        fixture.ask(&[SMALL], &["a"]);
        (fixture.request().ask, fixture.leader.events)
    };
    let (rows, _) = request_with("gpu");
    assert_eq!(Vec::from_iter(rows.iter().map(|row| row.node_label_expression())), ["", "", "", "fast"]);
    assert_eq!(rows[3].capability.as_ref().unwrap().resource_value_map[0].value(), 2);
    let (rows, events) = request_with("fpga");
    assert!(rows.is_empty() && matches!(events[..], [Event::Refused { .. }]));
}

#[test]
fn job_managers_avoid_the_anchor_for_a_while() {
    let mut fixture = Fixture::new(&[]);
    fixture.ask(&[JOB_MANAGER; 2], &[]);
    assert_eq!(rows(&fixture.heartbeat()), "b=1 b:1=1 (/b=1) (*=1)");
    fixture.now += SPREAD_WAIT;
    assert_eq!(rows(&fixture.heartbeat()), "*=1 *=0");
}

#[test]
fn a_follower_moves_if_a_later_anchor_crowds_its_host() {
    for (node, moves) in [("a:1", false), ("b:1", true)] {
        let mut fixture = Fixture::new(&[]);
        _ = [2, 3].map(|number| fixture.obtain(JOB_MANAGER, number));
        let Fixture { mut leader, now, .. } = fixture;
        leader.join(
            Join {
                attempt_credentials: Some(AttemptCredentials { node: node.to_owned(), token: token(2) }),
                ..anchor(2)
            },
            now,
        );
        leader.adopt_successor();
        let voter = |id| Member { id, address: format!("b:{id}"), votes: true };
        leader.review_members(&[1, 2, 3].map(voter), 2, now);
        assert_eq!(leader.events, []);
        leader.review_members(&[member_id(anchor(2).container), 2, 3].map(voter), 2, now);
        let follower = fleet_id(id(3));
        assert_eq!(
            matches!(&leader.events[..], [Event::Lost { container, .. }] if *container == follower),
            moves
        );
    }
}

#[test]
fn a_release_waits_for_the_vote_to_go_but_not_for_a_confirmation() {
    let mut fixture = Fixture::new(&[]);
    let grant = fixture.obtain(JOB_MANAGER, 2);
    fixture.members.push(Member { id: 2, address: "b:2".to_owned(), votes: true });
    fixture.leader.obey(Order::Release(grant.container));
    assert_eq!(fixture.heartbeat().release, []);
    fixture.members.clear();
    assert_eq!(fixture.heartbeat().release, [id(2).to_proto()]);
    assert_eq!(fixture.node_calls(), [(NodeCall::Stop, 1)]);
    fixture.now += CONFIRMATION_WAIT;
    assert!(matches!(fixture.respond(Default::default())[..], [Event::Ended { .. }]));
}

#[test]
fn preemption_and_decommissioning_reclaim_each_container_once() {
    let mut fixture = Fixture::new(&[]);
    let grants = [2, 3].map(|number| fixture.obtain(SMALL, number));
    let mut preempting = AllocateResponseProto::default();
    let contract = preempting.preempt.get_or_insert_default().contract.get_or_insert_default();
    contract.container.push(PreemptionContainerProto { id: container(2).id });
    let mut decommissioning = preempting.clone();
    let node_state = Some(NodeStateProto::NsDecommissioning.into());
    decommissioning.updated_nodes.push(NodeReportProto {
        node_id: node_b(),
        node_state,
        ..Default::default()
    });
    for (response, grant) in [preempting, decommissioning].into_iter().zip(grants) {
        let events = fixture.respond(response);
        assert!(matches!(&events[..], [Event::Reclaimed { container, .. }] if *container == grant.container));
    }
}

#[test]
fn the_token_rolls_over_and_only_a_later_anchor_replaces_it() {
    let mut fixture = Fixture::new(&[]);
    fixture.respond(AllocateResponseProto { am_rm_token: Some(token(9)), ..Default::default() });
    let Fixture { mut leader, now, .. } = fixture;
    assert_eq!(leader.join(anchor(1), now), Admission::Renewed(token(9)));
    assert_eq!(leader.join(anchor(2), now), Admission::Admitted);
    leader.adopt_successor();
    assert_eq!(leader.join(anchor(1), now), Admission::Dismissed);
    assert_eq!((leader.ledger.attempt.unwrap().token, leader.ledger.response_id), (token(2), None));
}

#[test]
fn the_headroom_explains_a_wait() {
    let mut fixture = Fixture::new(&[]);
    fixture.ask(&[SMALL; 14], &[]);
    let limit = Some(ResourceProto { memory: Some(512), ..Default::default() });
    fixture.respond(AllocateResponseProto { limit, ..Default::default() });
    assert_eq!(fixture.leader.explain_wait(fixture.now), None);
    fixture.now += USUAL_WAIT;
    assert!(
        fixture
            .leader
            .explain_wait(fixture.now)
            .unwrap()
            .contains("queue root.etl is full or too small: 14 pending, 512 MB free")
    );
}
