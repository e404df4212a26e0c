//! Builds nodes that no transition would make.

use quorate_spec::{Forward, Index, Instant, Log, Node, NodeId, PendingWrite, Role, Term, WriteId};

/// The private fields of a [`Node`]. Postcard encodes a struct like the tuple of its fields.
type Fields = (NodeId, BeforeRole, Role, AfterRole, WriteId, Vec<PendingWrite>, Vec<Forward>);

/// The term, the vote, the log and the commit index.
type BeforeRole = (Term, Option<NodeId>, Log, Index);

/// The election timer, the promise, its leased part and the durable index.
type AfterRole = (Instant, Instant, Option<Instant>, Index);

/// The fields of a node that a test may change.
pub(crate) struct OpenNode {
    pub(crate) id: NodeId,
    pub(crate) role: Role,
    pub(crate) last_write: WriteId,
    pub(crate) unwritten: Vec<PendingWrite>,
    pub(crate) forwards: Vec<Forward>,
}

/// A copy of the node with this change.
pub(crate) fn edited(node: &Node, change: impl FnOnce(&mut OpenNode)) -> Node {
    let fields: Fields = postcard::from_bytes(&postcard::to_vec(node).unwrap()).unwrap();
    let (id, before_role, role, after_role, last_write, unwritten, forwards) = fields;

    let mut open = OpenNode { id, role, last_write, unwritten, forwards };
    change(&mut open);

    let OpenNode { id, role, last_write, unwritten, forwards } = open;
    let fields: Fields = (id, before_role, role, after_role, last_write, unwritten, forwards);
    postcard::from_bytes(&postcard::to_vec(&fields).unwrap()).unwrap()
}
