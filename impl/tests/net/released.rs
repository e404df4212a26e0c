//! Programs that were written against release 1 still compile and run.

#![allow(deprecated, reason = "these are the old names")]

use std::error::Error;
use std::path::Path;

use quorate::net::{Addresses, ClusterId, Security, Tls};
use quorate::testing::NoState as Store;
use quorate::{Begin, Node, ReadLevel, Site};
use quorate_spec::NodeId;

use crate::rig::{Authority, eventually_async};

/// Every public path of that release whose item still exists.
#[allow(unused_imports, reason = "it is enough that the paths exist")]
mod paths {
    use quorate::builder::{Builder as _, Wire as _};
    use quorate::clock::{Clock as _, MonotonicClock as _, span as _};
    use quorate::cluster::Cluster as _;
    use quorate::disk::{
        DirectoryId as _, DiskOptions as _, DiskStorage as _, Identity as _, OpenError as _,
        Register as _, forget as _,
    };
    use quorate::errors::{
        CampaignError as _, ChangeError as _, ProposeError as _, StopReason as _, Stopped as _,
    };
    use quorate::handle::{Handle as _, Status as _};
    use quorate::inbox::{
        Inbox as _, InboxSender as _, Level as _, NotTaken as _, Weighed as _, inbox as _,
    };
    use quorate::machine::{Applied as _, Command as _, Response as _, StateMachine as _};
    use quorate::memory::{MemoryDisk as _, MemoryStorage as _};
    use quorate::net::codec::{MAX_HEAD as _, VERSION as _, decode as _, encode as _};
    use quorate::net::conformance::{
        Member as _, Network as _, Seen as _, Violation as _, check as _,
    };
    use quorate::net::tls::{
        Security as _, Tls as _, TlsError as _, TlsFault as _, certificate_name as _,
    };
    use quorate::net::{
        Addresses as _, Arrivals as _, BadClusterId as _, ClusterId as _, Fault as _, Heard as _,
        Identity as _, Incarnation as _, LinkState as _, NetLimits as _, NoRandomness as _,
        Objection as _, PeerStatus as _, Security as _, SnapshotFault as _, TcpOptions as _,
        TcpTransport as _, Tls as _, TlsError as _, TlsFault as _, Transfer as _,
        TransportError as _, TransportStatus as _, WireError as _,
    };
    use quorate::network::{Network as _, Tap as _};
    use quorate::node::{RunningNode as _, StartError as _};
    use quorate::open::{Begin as _, Node as _, NodeError as _, Site as _};
    use quorate::record::{Content as _, MachineState as _, Payload as _, Record as _};
    use quorate::session::{Numbered as _, Session as _};
    use quorate::state::StateBytes as _;
    use quorate::storage::conformance::{
        Action as _, Contents as _, CrashingDisk as _, Law as _, Script as _, Violation as _,
        check as _, record as _,
    };
    use quorate::storage::{
        Lookup as _, Progress as _, Storage as _, StorageError as _, Stretch as _, Syncs as _,
    };
    use quorate::traffic::{Moved as _, PeerTraffic as _, Traffic as _};
    use quorate::transport::{Packet as _, Transport as _};
    use quorate::vitals::{Vitals as _, VitalsWatch as _};
    use quorate::{
        Applied as _, Begin as _, Builder as _, CampaignError as _, ChangeError as _, Clock as _,
        Cluster as _, Command as _, Content as _, DiskStorage as _, Handle as _, Inbox as _,
        InboxSender as _, Limits as _, LimitsError as _, Lookup as _, MachineState as _,
        MemoryDisk as _, MonotonicClock as _, Moved as _, Network as _, Node as _, NodeError as _,
        Numbered as _, OpenError as _, Packet as _, Payload as _, PeerTraffic as _, Progress as _,
        ProposeError as _, ReadError as _, ReadLevel as _, Record as _, Response as _,
        RunningNode as _, Session as _, SessionId as _, SessionLimits as _, Site as _,
        StartError as _, StateBytes as _, StateMachine as _, Status as _, StopReason as _,
        Stopped as _, Storage as _, StorageError as _, Stretch as _, Syncs as _, Traffic as _,
        TransferError as _, Transport as _, Vitals as _, VitalsWatch as _, Wire as _, inbox as _,
    };
    use quorate_sync::{Care as _, Disk as _, Feed as _, Shared as _, Sound as _, Taker as _};
}

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// The calls of its README. Only the cluster's name, the addresses and the directories differ.
#[tokio::test(flavor = "multi_thread")]
async fn the_calls_of_its_readme_run() {
    // The README retries nothing, and a busy machine may hold an election at any moment.
    let attempt = async || readme().await.inspect_err(|error| println!("{error}")).ok();
    eventually_async("the calls succeed", attempt).await;
}

async fn readme() -> Outcome {
    let (folder, authority) = (tempfile::tempdir()?, Authority::new());
    let addresses = Addresses::new(
        [(1, "127.0.0.1:1"), (2, "127.0.0.1:1"), (3, "127.0.0.1:1")]
            .map(|(id, address)| (NodeId(id), address)),
    );
    let mut others = Vec::new();
    for id in [2, 3] {
        let begin = Begin::found([1, 2, 3].map(NodeId));
        others.push(open(id, begin, folder.path(), &addresses, &authority).await?);
    }
    let fourth = open(4, Begin::Join, folder.path(), &addresses, &authority).await?;
    let node =
        open(1, Begin::found([1, 2, 3].map(NodeId)), folder.path(), &addresses, &authority).await?;
    // The README changes the members at node 1, which has to lead for that.
    let leader = node.handle().watch().wait_for(|view| view.leader.is_some()).await?.leader;
    if let Some(leader) = others.iter().find(|other| Some(other.handle().id()) == leader) {
        leader.handle().transfer(NodeId(1)).await?;
    }

    let handle = node.handle();
    handle.watch().wait_for(|view| view.leader.is_some()).await?;

    let session = handle.open_session().await?;
    let applied = session.propose(handle, "set a 1").await?;
    println!("{:?}", applied.response);
    handle.read(ReadLevel::Lease).await?;

    addresses.set(NodeId(4), fourth.network().listening().to_string());
    handle.change_members([1, 2, 4].map(NodeId), []).await?;

    let vitals = handle.vitals().now();
    println!("{:?} {}", vitals.role, handle.metrics());

    node.shutdown().await;

    let had_met = quorate::disk::forget(folder.path().join("1"), NodeId(3))?;
    assert!(had_met);
    Ok(())
}

async fn open(
    id: u64,
    begin: Begin,
    folder: &Path,
    addresses: &Addresses,
    issuer: &Authority,
) -> Outcome<Node> {
    let (chain, key) = issuer.pem(id, 4000);
    let [authority, chain, key] = [issuer.root_pem(), chain, key].map(String::into_bytes);
    let site = Site {
        cluster: ClusterId::new("test-7f")?,
        directory: folder.join(id.to_string()),
        listen: "127.0.0.1:0".to_owned(),
        peers: addresses.clone(),
        security: Security::Tls(Tls::from_pem(&authority, &chain, &key)?),
        begin,
    };
    let node = Node::open(NodeId(id), site, Store).await?;
    addresses.set(NodeId(id), node.network().listening().to_string());
    Ok(node)
}
