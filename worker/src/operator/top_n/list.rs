//! The sorted row ids of one partition, as a B-tree that counts its rows. Access by position and by order
//! takes logarithmic time. The caller supplies the order.

use smallvec::SmallVec;

/// A list of this length needs no allocation.
pub const INLINE_ROWS: usize = 4;
/// Tests get deep trees from few rows.
const LEAF_ROWS: usize = if cfg!(test) { 6 } else { 127 };
const CHILDREN: usize = if cfg!(test) { 4 } else { 31 };

/// A partition's row ids, best rank first. A row with weight `n` appears `n` times.
pub enum RankList {
    Leaf(SmallVec<u32, INLINE_ROWS>),
    Branch(Box<BranchNode>),
}

/// At least two subtrees, none of which is empty.
pub struct BranchNode {
    len: usize,
    children: Vec<Subtree>,
}

struct Subtree {
    len: usize,
    last: u32,
    /// No id in the subtree is greater.
    newest: u32,
    list: RankList,
}

impl Default for RankList {
    fn default() -> Self {
        Self::Leaf(SmallVec::new())
    }
}

impl RankList {
    #[inline]
    pub fn len(&self) -> usize {
        match self {
            Self::Leaf(rows) => rows.len(),
            Self::Branch(branch) => branch.len,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline]
    pub fn last(&self) -> Option<u32> {
        match self {
            Self::Leaf(rows) => rows.last().copied(),
            Self::Branch(branch) => branch.children.last().map(|child| child.last),
        }
    }

    #[inline]
    pub fn get(&self, at: usize) -> Option<u32> {
        self.leaf_from(at).first().copied()
    }

    /// Iterates over the ids from position `at` on.
    pub fn iter_from(&self, mut at: usize) -> impl Iterator<Item = u32> {
        let leaves = std::iter::from_fn(move || {
            let rows = self.leaf_from(at);
            at += rows.len();
            (!rows.is_empty()).then_some(rows)
        });
        leaves.flatten().copied()
    }

    /// Returns the number of leading ids for which `is_before` holds.
    #[inline]
    pub fn partition_point(&self, is_before: impl Fn(u32) -> bool) -> usize {
        let mut list = self;
        let mut before = 0;
        loop {
            let children = match list {
                Self::Leaf(rows) => return before + rows.partition_point(|row| is_before(*row)),
                Self::Branch(branch) => &branch.children,
            };
            let index = children[..children.len() - 1].partition_point(|child| is_before(child.last));
            before += children[..index].iter().map(|child| child.len).sum::<usize>();
            list = &children[index].list;
        }
    }

    /// Inserts an id before position `at`.
    #[inline]
    pub fn insert(&mut self, at: usize, row: u32) {
        if let Some(second) = self.insert_or_split(at, row) {
            *self = Self::branch(vec![Subtree::new(std::mem::take(self)), Subtree::new(second)]);
        }
    }

    /// Inserts an id before position `at`, which must exist, and removes and returns the last one.
    #[inline]
    pub fn displace(&mut self, at: usize, row: u32) -> u32 {
        if let Self::Leaf(rows) = self {
            return rows[at..].iter_mut().fold(row, |moved, slot| std::mem::replace(slot, moved));
        }
        self.insert(at, row);
        self.remove(self.len() - 1)
    }

    /// Removes and returns the id at a position.
    pub fn remove(&mut self, at: usize) -> u32 {
        let branch = match self {
            Self::Leaf(rows) => {
                if rows.capacity() > 4 * rows.len() {
                    rows.shrink_to_fit();
                }
                return rows.remove(at);
            }
            Self::Branch(branch) => branch,
        };
        let (index, at) = branch.locate(at);
        let child = &mut branch.children[index];
        let row = child.list.remove(at);
        child.len -= 1;
        branch.len -= 1;
        match child.list.last() {
            Some(last) => child.last = last,
            None => _ = branch.children.remove(index),
        }
        if let [only] = &mut branch.children[..] {
            *self = std::mem::take(&mut only.list);
        }
        row
    }

    /// Replaces each id `first + i` with `new_ids[i]`. Subtrees without such ids are skipped.
    pub fn renumber(&mut self, first: u32, new_ids: &[u32]) {
        match self {
            Self::Leaf(rows) => {
                for row in rows.iter_mut().filter(|row| **row >= first) {
                    *row = new_ids[(*row - first) as usize];
                }
            }
            Self::Branch(branch) => {
                for child in branch.children.iter_mut().filter(|child| child.newest >= first) {
                    child.list.renumber(first, new_ids);
                    *child = Subtree::new(std::mem::take(&mut child.list));
                }
            }
        }
    }

    fn branch(children: Vec<Subtree>) -> Self {
        Self::Branch(Box::new(BranchNode { len: children.iter().map(|child| child.len).sum(), children }))
    }

    /// Returns the ids from position `at` to the end of their leaf.
    #[inline]
    fn leaf_from(&self, mut at: usize) -> &[u32] {
        let mut list = self;
        loop {
            match list {
                Self::Leaf(rows) => return rows.get(at..).unwrap_or_default(),
                Self::Branch(branch) => {
                    let (index, within) = branch.locate(at);
                    list = &branch.children[index].list;
                    at = within;
                }
            }
        }
    }

    /// Returns the second half of a node that has become too large.
    fn insert_or_split(&mut self, at: usize, row: u32) -> Option<Self> {
        let branch = match self {
            Self::Leaf(rows) => {
                rows.insert(at, row);
                return (rows.len() > LEAF_ROWS)
                    .then(|| Self::Leaf(rows.drain(LEAF_ROWS.div_ceil(2)..).collect()));
            }
            Self::Branch(branch) => branch,
        };
        let (index, at) = branch.locate(at);
        branch.len += 1;
        let child = &mut branch.children[index];
        let Some(second) = child.list.insert_or_split(at, row) else {
            if at == child.len {
                child.last = row;
            }
            child.len += 1;
            child.newest = child.newest.max(row);
            return None;
        };
        *child = Subtree::new(std::mem::take(&mut child.list));
        branch.children.insert(index + 1, Subtree::new(second));
        (branch.children.len() > CHILDREN).then(|| {
            let second = Self::branch(branch.children.split_off(CHILDREN.div_ceil(2)));
            branch.len -= second.len();
            second
        })
    }
}

impl BranchNode {
    /// Returns the child with position `at`, or else the last one, and the position within it.
    #[inline]
    fn locate(&self, mut at: usize) -> (usize, usize) {
        let mut index = 0;
        while index + 1 < self.children.len() && at >= self.children[index].len {
            at -= self.children[index].len;
            index += 1;
        }
        (index, at)
    }
}

impl Subtree {
    fn new(list: RankList) -> Self {
        let newest = match &list {
            RankList::Leaf(rows) => rows.iter().copied().fold(0, u32::max),
            RankList::Branch(branch) => branch.children.iter().map(|child| child.newest).fold(0, u32::max),
        };
        Self { len: list.len(), last: list.last().unwrap_or_default(), newest, list }
    }
}
