//! Which typed values the comparison accuses: a wrong order at any depth, and no healthy type.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap, HashSet, LinkedList, VecDeque};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use quorate::{Cluster, Limits, NodeId, NotCompared, State, TypedMachine};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use uuid::Uuid;

use crate::patience::eventually;
use crate::rig::{Outcome, leader, replica, three, warnings};

/// Waits until all nodes have compared all that one of them has applied. Returns those that differ.
async fn verdict<S: State>(cluster: &Cluster<TypedMachine<S>>) -> BTreeSet<NodeId> {
    let applied = cluster.handles().map(|it| it.vitals().now().applied).max();
    eventually("the nodes compare", || {
        let statuses = Vec::from_iter(cluster.handles().map(|it| it.comparison()));
        let is_new = statuses.iter().all(|it| Some(it.compared) > applied);
        is_new.then(|| statuses[0].differing.clone())
    })
    .await
}

/// With `SORTS`, `apply` is deterministic.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Teams<const SORTS: bool> {
    teams: BTreeMap<String, Team>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Team {
    members: HashSet<u8>,
    rota: Vec<u8>,
}

impl<const SORTS: bool> State for Teams<SORTS> {
    type Command = String;
    type Answer = ();

    fn apply(&mut self, name: String) {
        let members: HashSet<u8> = (0..40).collect();
        let mut rota = Vec::from_iter(members.iter().copied());
        if SORTS {
            rota.sort_unstable();
        }
        self.teams.insert(name, Team { members, rota });
    }
}

#[tokio::test(start_paused = true)]
async fn a_vec_from_a_hash_set_is_found_inside_a_struct_in_a_map() -> Outcome {
    let cluster = three::<TypedMachine<Teams<false>>>(Limits::default());
    replica::<Teams<false>>(&leader(&cluster).await).write("cooks".into()).await?;
    let differing = || cluster.handles().filter(|it| it.state_differs()).count();
    eventually("only one copy serves", || (differing() == 2).then_some(())).await;

    let cluster = three::<TypedMachine<Teams<true>>>(Limits::default());
    replica::<Teams<true>>(&leader(&cluster).await).write("cooks".into()).await?;
    assert_eq!(verdict(&cluster).await, BTreeSet::new());
    Ok(())
}

trait Page: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static {
    fn visit(&mut self);
}

impl Page for LockedPage {
    fn visit(&mut self) {
        *self.visits.lock().expect("no holder panics") += 1;
    }
}

impl Page for PlainPage {
    fn visit(&mut self) {
        *Arc::make_mut(&mut self.visits) += 1;
    }
}

/// The default value has no page, so a node sees the counter only after its start.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Pages<P> {
    pages: BTreeMap<u8, P>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct LockedPage {
    visits: Arc<Mutex<u64>>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct PlainPage {
    visits: Arc<u64>,
}

impl<P: Page> State for Pages<P> {
    type Command = u8;
    type Answer = ();

    fn apply(&mut self, page: u8) {
        self.pages.entry(page).or_default().visit();
    }
}

/// Writes during several comparisons.
async fn visit_pages<P: Page>() -> Cluster<TypedMachine<Pages<P>>> {
    let cluster = three::<TypedMachine<Pages<P>>>(Limits::default());
    let node = replica::<Pages<P>>(&leader(&cluster).await);
    for visit in 0..250 {
        node.write(visit % 4).await.expect("the node serves");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    cluster
}

#[tokio::test(start_paused = true)]
async fn a_lock_that_a_clone_shares_is_named_and_accuses_no_node() {
    let warnings = warnings();
    let cluster = visit_pages::<LockedPage>().await;
    for node in cluster.handles() {
        let has_failed = || node.comparison().obstacle == Some(NotCompared::DigestFailed);
        eventually("the node gives no digest", || has_failed().then_some(())).await;
        assert_eq!(node.comparison().differing, BTreeSet::new());
    }
    assert!(warnings.has_line_with(&["not compared", "Mutex<u64>", "make_mut"]));

    let cluster = visit_pages::<PlainPage>().await;
    assert_eq!(verdict(&cluster).await, BTreeSet::new());
    assert!(cluster.handles().all(|node| node.comparison().obstacle.is_none()));
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Ordinary {
    heap: BinaryHeap<Reverse<(u8, String)>>,
    queue: VecDeque<f64>,
    linked: LinkedList<Cow<'static, str>>,
    groups: HashMap<Uuid, HashSet<String>>,
    by_pair: HashMap<(u8, u8), Vec<HashSet<u8>>>,
    times: Vec<(SystemTime, Duration)>,
    places: HashSet<(SocketAddr, PathBuf)>,
    documents: Vec<serde_json::Value>,
    shared: Arc<HashMap<Arc<str>, Arc<[u8]>>>,
    persistent: rpds::HashTrieMapSync<u8, rpds::HashTrieSetSync<u8>>,
    events: Vec<Event>,
    #[serde(flatten)]
    settings: Settings,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(untagged)]
enum Event {
    Pair(u8, u8),
    Tags(HashSet<String>),
    Labelled {
        #[serde(flatten)]
        labels: HashMap<String, u8>,
    },
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Settings {
    flags: HashSet<u8>,
    #[serde(with = "serde_bytes")]
    key: Vec<u8>,
}

impl State for Ordinary {
    type Command = u8;
    type Answer = ();

    fn apply(&mut self, number: u8) {
        let text = format!("text {number}");
        let texts = || (0..9).map(|it| format!("{text} {it}"));
        let numbers = || number..number + 9;
        let time = Duration::from_millis(number.into());

        self.heap.extend(texts().map(|text| Reverse((number % 3, text))));
        self.heap.pop();
        self.queue.push_front([f64::NAN, -0.0, 0.1][usize::from(number % 3)]);
        self.linked.push_back(text.clone().into());
        self.groups.insert(Uuid::from_u128(number.into()), texts().collect());
        self.by_pair.entry((number % 2, 1)).or_default().push(numbers().collect());
        self.times.push((SystemTime::UNIX_EPOCH + time, time));
        self.places.insert((([10, 0, 0, number], 80).into(), text.clone().into()));
        self.documents.push(json!({"z": [number, [1, 2], "ab"], "a": {"b": null}}));
        Arc::make_mut(&mut self.shared).insert(text.as_str().into(), numbers().collect());
        self.persistent.insert_mut(number, numbers().collect());
        self.events.push(Event::Pair(number, 1));
        self.events.push(Event::Tags(texts().collect()));
        self.events.push(Event::Labelled { labels: texts().zip(numbers()).collect() });
        self.settings.flags.extend(numbers());
        self.settings.key.push(number);
    }
}

#[tokio::test(start_paused = true)]
async fn no_ordinary_type_is_accused_across_snapshots_and_restarts() -> Outcome {
    let mut cluster = three::<TypedMachine<Ordinary>>(Limits::default());
    for id in [1, 2, 3].map(NodeId) {
        let node = replica::<Ordinary>(cluster.handle(id).ok_or("it runs")?);
        node.write(id.0 as u8).await?;
        node.handle().snapshot().await?;
        node.write(10 * id.0 as u8).await?;
        assert_eq!(verdict(&cluster).await, BTreeSet::new());

        cluster.stop(id).await;
        cluster.start(id)?;
        replica::<Ordinary>(cluster.handle(id).ok_or("it runs")?).write(50).await?;
        assert_eq!(verdict(&cluster).await, BTreeSet::new());
    }
    for node in cluster.handles() {
        assert_eq!(replica::<Ordinary>(node).read(|it| it.times.len()).await?, 9);
    }
    Ok(())
}
