//! The search for a valid order: Wing and Gong's algorithm, with Lowe's cache of failed states.
//!
//! Keys are independent, so each is searched separately ("locality", Herlihy and Wing). The calls and returns
//! for a key are in one list, ordered by time. The search takes any operation whose call comes before the
//! first return, applies it, and removes both its entries from the list. When it reaches a return that is
//! still in the list, the order was wrong and the last step is undone. The cache contains each set of
//! operations taken, with the resulting state: reaching it again in another order cannot succeed either.
//!
//! Operations that overlap many others, especially those of unknown outcome, could each double the number of
//! sets. The following rules limit this number without changing any verdict:
//! - A write whose value was read took effect before that read returned, so this is its deadline.
//! - A value is not overwritten while reads of it remain, because it cannot return.
//! - A write of unknown outcome is left out if no other operation could have noticed it.
//! - Operations that may be left out are tried last. A state is not tried again if it was reached before with
//!   the same or fewer of them.
//! - If two operations do the same and nobody read their values, the one called first is taken first, unless
//!   its deadline is later. In any valid order that takes them the other way round, the two can be exchanged.
//!
//! An operation is *taken* once it is part of the order being tried. It is *required* if it has a deadline,
//! and *optional* otherwise. The second rule above is called *lookahead*.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;

use crate::history::{Action, History, Operation, Reply, When};
use crate::register::{self, KnownRevisions, State};

/// The default limit on the number of states that the search may reach for one key. It suffices for some
/// thousand reads and writes by a few dozen clients, within seconds and some hundred MB. With conditions and
/// revisions, there may be no verdict on a violation that comes after some hundred operations, if one in ten
/// of them has an unknown outcome.
pub const STEPS_MAX: u64 = 1_000_000;

/// The limit for finding a better explanation of a violation that is already certain.
const EXPLANATION_STEPS_MAX: u64 = 100_000;

/// The most sets of optional operations that are cached for each `CacheKey`. Beyond it, the search may repeat
/// work, which counts as steps.
const OPTIONAL_SETS_MAX: usize = 1_000;

/// How many operations an explanation shows before the point at which the search got stuck.
const EXPLAINED_BEFORE: usize = 8;

#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a violation or a missing verdict is a failure"]
pub enum Verdict {
    Ok,
    /// The history is not linearizable. The text names the key and the operation that does not fit, after the
    /// end of the longest valid order if a search was needed.
    Violation(String),
    /// The search for this key was given up, and no other key has a violation. Nothing is known, so this is a
    /// failure.
    NoVerdict {
        key: u64,
        steps: u64,
    },
}

impl Verdict {
    /// Returns `Ok` only if the history is linearizable. A missing verdict is an error, like a violation.
    pub fn accepted(self) -> Result<(), String> {
        match self {
            Verdict::Ok => Ok(()),
            Verdict::Violation(explanation) => Err(explanation),
            Verdict::NoVerdict { key, steps } => Err(format!("key {key}: no verdict after {steps} steps")),
        }
    }
}

/// Checks whether the history is linearizable, with one register per key that has no value at first.
/// `steps_max` applies to each key.
pub fn check(history: &History, steps_max: u64) -> Verdict {
    let mut verdict = Verdict::Ok;
    for (key, operations) in history.by_key() {
        if let Some(explanation) = find_read_of_unwritten_value(key, &operations) {
            return Verdict::Violation(explanation);
        }

        let operations = without_unnoticed_writes(operations);
        match Search::new(&operations).run(steps_max) {
            SearchResult::Order => {}
            SearchResult::NoOrder(stuck) => {
                let stuck = stuck_without_lookahead(&operations, steps_max).unwrap_or(stuck);
                return Verdict::Violation(explain(key, &operations, &stuck));
            }
            // Keep checking, because a later key may have a definite violation.
            SearchResult::OutOfSteps if verdict == Verdict::Ok => {
                verdict = Verdict::NoVerdict { key, steps: steps_max }
            }
            SearchResult::OutOfSteps => {}
        }
    }
    verdict
}

/// Repeats a failed search without lookahead, for a better explanation: this one stops at the read that does
/// not fit, not at the write that makes the read impossible. It takes longer, and returns `None` if it runs
/// out of steps.
fn stuck_without_lookahead(operations: &[Operation], steps_max: u64) -> Option<Stuck> {
    match Search::without_lookahead(operations).run(steps_max.min(EXPLANATION_STEPS_MAX)) {
        SearchResult::NoOrder(stuck) => Some(stuck),
        SearchResult::OutOfSteps => None,
        SearchResult::Order => panic!("two searches disagree on {operations:?}"),
    }
}

/// Describes the first read of a value that was never written, or only after the read returned. This needs no
/// search, which could take long.
fn find_read_of_unwritten_value(key: u64, operations: &[Operation]) -> Option<String> {
    let written_from: BTreeMap<u64, u64> = operations
        .iter()
        .filter_map(|operation| Some((operation.action.value_written()?, operation.called)))
        .collect();

    operations.iter().find_map(|operation| {
        let value = operation.action.value_read()?;
        let returned = operation.returned?;
        let why = match written_from.get(&value) {
            None => "nobody wrote",
            Some(called) if *called > returned => "was written only later",
            Some(_) => return None,
        };
        Some(format!("key {key}: {operation}, which {why}"))
    })
}

/// Drops writes of unknown outcome whose value nobody read, if no other operation depends on whether the key
/// exists or which revision it has. In that case nothing between such a write and the next one shows whether
/// it happened, so the history has a valid order with it if and only if it has one without it.
fn without_unnoticed_writes(mut operations: Vec<Operation>) -> Vec<Operation> {
    let notices = |operation: &Operation| match operation.action {
        Action::Delete { existed } => existed.is_some(),
        Action::Put { when, reply, .. } => {
            when != When::Always || matches!(reply, Some(Reply::ConditionFalse { .. } | Reply::Absent))
        }
        Action::Remove { when, reply } => when != When::Always || reply.is_some(),
        Action::Write { .. } | Action::Read { .. } | Action::Get { .. } => false,
    };
    if operations.iter().any(notices) {
        return operations;
    }

    let read: BTreeSet<u64> =
        operations.iter().filter_map(|operation| operation.action.value_read()).collect();
    operations.retain(|operation| {
        operation.returned.is_some()
            || operation.action.value_written().is_none_or(|value| read.contains(&value))
    });
    operations
}

/// The time at which the first read of each value returned.
fn first_reads(operations: &[Operation]) -> BTreeMap<u64, u64> {
    let mut first: BTreeMap<u64, u64> = BTreeMap::new();
    for operation in operations {
        if let (Some(value), Some(returned)) = (operation.action.value_read(), operation.returned) {
            first.entry(value).and_modify(|first| *first = returned.min(*first)).or_insert(returned);
        }
    }
    first
}

/// For each operation, the time by which it must have taken effect; `None` if it may never take effect.
fn deadlines(operations: &[Operation], first_reads: &BTreeMap<u64, u64>) -> Vec<Option<u64>> {
    let read = |operation: &Operation| {
        operation.action.value_written().and_then(|value| first_reads.get(&value).copied())
    };
    operations
        .iter()
        .map(|operation| [operation.returned, read(operation)].into_iter().flatten().min())
        .collect()
}

/// For each operation, the last earlier one with the same effect whose deadline is not later. The search
/// takes that one first (the module's last rule). `None` if the operation need not wait for another.
fn alike_before(
    operations: &[Operation],
    first_reads: &BTreeMap<u64, u64>,
    deadlines: &[Option<u64>],
) -> Vec<Option<usize>> {
    let end = |index: usize| deadlines[index].unwrap_or(u64::MAX);
    let mut alike: BTreeMap<(bool, When), Vec<usize>> = BTreeMap::new();
    let mut before = vec![None; operations.len()];
    for (index, operation) in operations.iter().enumerate() {
        // Whether the operation writes (rather than deletes), and its condition.
        let effect = match operation.action {
            Action::Write { .. } => (true, When::Always),
            Action::Put { when, reply: None | Some(Reply::Done { revision: None }), .. } => (true, when),
            Action::Delete { existed: None } => (false, When::Always),
            Action::Remove { when, reply: None } => (false, when),
            _ => continue,
        };
        if operation.action.value_written().is_some_and(|value| first_reads.contains_key(&value)) {
            continue;
        }

        let alike = alike.entry(effect).or_default();
        before[index] = alike.iter().rev().copied().find(|other| end(*other) <= end(index));
        alike.push(index);
    }
    before
}

/// The number of reads of each value.
fn read_counts(operations: &[Operation]) -> HashMap<u64, usize> {
    let mut reads = HashMap::new();
    for operation in operations.iter().filter(|operation| operation.returned.is_some()) {
        if let Some(value) = operation.action.value_read() {
            *reads.entry(value).or_default() += 1;
        }
    }
    reads
}

enum SearchResult {
    /// A valid order exists.
    Order,
    NoOrder(Stuck),
    OutOfSteps,
}

/// The longest order that was found, and the operation whose return it did not reach.
#[derive(Clone, Default)]
struct Stuck {
    order: Vec<usize>,
    at_return_of: usize,
    state: State,
}

/// An event in the list, with the index of its operation. A `Return` stands at the operation's deadline.
#[derive(Clone, Copy)]
enum Entry {
    Call(usize),
    Return(usize),
}

/// A position of the search, apart from the optional operations that were taken.
#[derive(PartialEq, Eq, Hash)]
struct CacheKey {
    /// The required operations that were taken, from `compact_required_set`.
    required: Box<[u64]>,
    /// Whether any operation reads the current value. If none does, `state` has 0 in that value's place.
    is_read: bool,
    state: State,
}

/// The backtracking search for one key. Operations are identified by their indexes in `operations`.
struct Search<'a> {
    operations: &'a [Operation],
    entries: Vec<Entry>,
    /// The linked list of remaining entries: slot 0 is its head, entry `i` has slot `i + 1`.
    next: Vec<usize>,
    previous: Vec<usize>,
    /// The slot of each operation's call.
    call_slot: Vec<usize>,
    /// The slot of each operation's return; `None` if the operation is optional.
    return_slot: Vec<Option<usize>>,
    /// The number of required operations that are not taken yet. At 0, the order is complete.
    returns_left: usize,
    alike_before: Vec<Option<usize>>,
    /// For each value, the reads that are not taken yet. Empty if the search does not look ahead.
    reads_left: HashMap<u64, usize>,
    /// The position of each operation's bit in `taken`. Operations without a deadline come first, in separate
    /// words, because they may remain untaken long after everything around them is done.
    bit: Vec<usize>,
    /// The number of words at the start of `taken` that belong to optional operations.
    optional_words: usize,
    /// A bit set of the operations in `order`.
    taken: Vec<u64>,
    /// The operations taken, each with the state before it.
    order: Vec<(usize, State)>,
    state: State,
    known_revisions: KnownRevisions,
    first_reads: BTreeMap<u64, u64>,
    /// For each position, the sets of optional operations with which it was reached.
    failed_before: HashMap<CacheKey, Vec<Box<[u64]>>>,
    steps: u64,
    stuck: Stuck,
}

const HEAD: usize = 0;
const WORD_BITS: usize = 64;

impl<'a> Search<'a> {
    fn without_lookahead(operations: &'a [Operation]) -> Search<'a> {
        Search { reads_left: HashMap::new(), ..Search::new(operations) }
    }

    fn new(operations: &'a [Operation]) -> Search<'a> {
        let first_reads = first_reads(operations);
        let deadlines = deadlines(operations, &first_reads);
        let alike_before = alike_before(operations, &first_reads, &deadlines);

        let mut timed: Vec<(u64, bool, Entry)> = Vec::new();
        for (index, operation) in operations.iter().enumerate() {
            timed.push((operation.called, false, Entry::Call(index)));
            timed.extend(deadlines[index].map(|deadline| (deadline, true, Entry::Return(index))));
        }
        // At the same time, calls come before returns. The two operations then count as concurrent, which
        // avoids false violations.
        timed.sort_by_key(|(time, is_return, _)| (*time, *is_return));
        let entries: Vec<Entry> = timed.into_iter().map(|(_, _, entry)| entry).collect();

        let slots = entries.len() + 1;
        let mut call_slot = vec![0; operations.len()];
        let mut return_slot = vec![None; operations.len()];
        for (index, entry) in entries.iter().enumerate() {
            match entry {
                Entry::Call(operation) => call_slot[*operation] = index + 1,
                Entry::Return(operation) => return_slot[*operation] = Some(index + 1),
            }
        }

        let optional_words =
            deadlines.iter().filter(|deadline| deadline.is_none()).count().div_ceil(WORD_BITS);
        let (mut next_optional, mut next_required) = (0, optional_words * WORD_BITS);
        let bit_of = |deadline: &Option<u64>| {
            let next = if deadline.is_none() { &mut next_optional } else { &mut next_required };
            *next += 1;
            *next - 1
        };
        let bit = deadlines.iter().map(bit_of).collect();

        Search {
            operations,
            next: (0..slots).map(|slot| (slot + 1) % slots).collect(),
            previous: (0..slots).map(|slot| (slot + slots - 1) % slots).collect(),
            returns_left: return_slot.iter().flatten().count(),
            entries,
            call_slot,
            return_slot,
            alike_before,
            reads_left: read_counts(operations),
            bit,
            optional_words,
            taken: vec![0; next_required.div_ceil(WORD_BITS)],
            order: Vec::new(),
            state: State::default(),
            known_revisions: KnownRevisions::of(operations),
            first_reads,
            failed_before: HashMap::new(),
            steps: 0,
            stuck: Stuck::default(),
        }
    }

    /// Searches until all required operations are taken, every order has failed, or the steps are used up.
    fn run(mut self, steps_max: u64) -> SearchResult {
        self.visit(self.state);

        let mut slot = self.next[HEAD];
        // First try the operations that must be taken, then the optional ones.
        let mut trying_optional = false;
        while self.returns_left > 0 {
            match self.entries[slot - 1] {
                Entry::Call(operation) => {
                    if self.steps > steps_max {
                        return SearchResult::OutOfSteps;
                    }
                    if self.return_slot[operation].is_none() == trying_optional && self.take(operation) {
                        (slot, trying_optional) = (self.next[HEAD], false);
                    } else {
                        slot = self.next[slot];
                    }
                }
                Entry::Return(_) if !trying_optional => (slot, trying_optional) = (self.next[HEAD], true),
                Entry::Return(operation) => {
                    // No candidate fits here: undo the last step, and try the candidates after it.
                    self.note_stuck(operation);
                    let Some(last) = self.take_back() else { return SearchResult::NoOrder(self.stuck) };
                    (slot, trying_optional) =
                        (self.next[self.call_slot[last]], self.return_slot[last].is_none());
                }
            }
        }
        SearchResult::Order
    }

    /// Appends `operation` to the order. Returns false if its answer is impossible here, or if a pruning rule
    /// or the cache rules it out.
    fn take(&mut self, operation: usize) -> bool {
        if self.alike_before[operation].is_some_and(|before| !self.is_taken(before)) {
            return false;
        }
        let Some(after) =
            register::apply(self.state, self.operations[operation].action, &self.known_revisions)
        else {
            return false;
        };
        if after.value != self.state.value && self.is_still_to_be_read() {
            return false;
        }

        self.toggle_taken(operation);
        if !self.visit(after) {
            self.toggle_taken(operation);
            return false;
        }

        self.order.push((operation, self.state));
        self.state = after;
        self.unlink(self.call_slot[operation]);
        if let Some(slot) = self.return_slot[operation] {
            self.unlink(slot);
            self.returns_left -= 1;
        }
        if let Some(left) = self.reads_left_of(operation) {
            *left -= 1;
        }
        true
    }

    /// Undoes the last `take`, and returns its operation; `None` if the order is empty.
    fn take_back(&mut self) -> Option<usize> {
        let (operation, before) = self.order.pop()?;
        if let Some(left) = self.reads_left_of(operation) {
            *left += 1;
        }
        self.state = before;
        self.toggle_taken(operation);

        // In the reverse order of `take`, so that each entry finds its neighbours as it left them.
        if let Some(slot) = self.return_slot[operation] {
            self.link(slot);
            self.returns_left += 1;
        }
        self.link(self.call_slot[operation]);
        Some(operation)
    }

    /// Whether a read of the current value is not taken yet. Always false without lookahead.
    fn is_still_to_be_read(&self) -> bool {
        self.state.value.and_then(|value| self.reads_left.get(&value)).is_some_and(|left| *left > 0)
    }

    /// Returns the counter in `reads_left` for the value that `operation` reads, if any.
    fn reads_left_of(&mut self, operation: usize) -> Option<&mut usize> {
        let Operation { action, returned, .. } = self.operations[operation];
        returned.and(action.value_read()).and_then(|value| self.reads_left.get_mut(&value))
    }

    fn is_taken(&self, operation: usize) -> bool {
        let bit = self.bit[operation];
        self.taken[bit / WORD_BITS] >> (bit % WORD_BITS) & 1 == 1
    }

    fn toggle_taken(&mut self, operation: usize) {
        let bit = self.bit[operation];
        self.taken[bit / WORD_BITS] ^= 1 << (bit % WORD_BITS);
    }

    /// Counts a step, and caches `state` with the taken operations. Returns false if the search has been here
    /// before with the same optional operations or a subset: that attempt failed, so this one would, too.
    fn visit(&mut self, mut state: State) -> bool {
        self.steps += 1;

        // All values that nobody reads count as equal.
        let is_read = state.value.is_some_and(|value| self.first_reads.contains_key(&value));
        state.value = state.value.map(|value| if is_read { value } else { 0 });
        let cache_key = CacheKey { required: self.compact_required_set(), is_read, state };

        let optional = &self.taken[..self.optional_words];
        let failed = self.failed_before.entry(cache_key).or_default();
        if failed
            .iter()
            .any(|earlier| earlier.iter().zip(optional).all(|(earlier, optional)| earlier & !optional == 0))
        {
            return false;
        }

        if failed.len() < OPTIONAL_SETS_MAX {
            failed.push(optional.into());
        }
        true
    }

    /// A short form of the taken operations with a deadline. Operations are taken almost in the order of
    /// their calls: all up to some point, and few after it. The number of full words represents the first
    /// part, and empty words at the end are omitted, so that the cache needs no more memory for a long
    /// history than for a short one.
    fn compact_required_set(&self) -> Box<[u64]> {
        let required = &self.taken[self.optional_words..];
        let full = required.iter().take_while(|word| **word == u64::MAX).count();
        let end = required.iter().rposition(|word| *word != 0).map_or(full, |last| last + 1);
        [&[full as u64], &required[full..end]].concat().into()
    }

    fn unlink(&mut self, slot: usize) {
        let (previous, next) = (self.previous[slot], self.next[slot]);
        self.next[previous] = next;
        self.previous[next] = previous;
    }

    /// Undoes `unlink`, which leaves the slot's own pointers intact.
    fn link(&mut self, slot: usize) {
        let (previous, next) = (self.previous[slot], self.next[slot]);
        self.next[previous] = slot;
        self.previous[next] = slot;
    }

    /// Remembers the current dead end for the explanation, if its order is the longest so far.
    fn note_stuck(&mut self, at_return_of: usize) {
        if self.stuck.order.is_empty() || self.order.len() > self.stuck.order.len() {
            let order = self.order.iter().map(|(operation, _)| *operation).collect();
            self.stuck = Stuck { order, at_return_of, state: self.state };
        }
    }
}

/// Describes a violation: the end of the longest valid order, and the operation that cannot follow it.
fn explain(key: u64, operations: &[Operation], stuck: &Stuck) -> String {
    let omitted = stuck.order.len().saturating_sub(EXPLAINED_BEFORE);
    let mut lines = vec![format!(
        "key {key}: no order explains what clients saw. The longest one found takes {} operations:",
        stuck.order.len()
    )];
    if omitted > 0 {
        lines.push(format!("  ... {omitted} before"));
    }
    lines.extend(stuck.order[omitted..].iter().map(|index| format!("  {}", operations[*index])));

    lines.push(format!("then the key holds {}, which does not fit", format_state(stuck.state)));
    lines.push(format!("  {}", operations[stuck.at_return_of]));
    lines.join("\n")
}

fn format_state(state: State) -> String {
    format!("{}{}", format_value(state.value), format_revision(state.revision()))
}

fn format_value(value: Option<u64>) -> String {
    value.map_or("nothing".into(), |value| value.to_string())
}

fn format_revision(revision: Option<u64>) -> String {
    revision.map_or(String::new(), |revision| format!(" at revision {revision}"))
}

impl fmt::Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            When::Always => Ok(()),
            When::Absent => write!(f, " if absent"),
            When::Revision(revision) => write!(f, " if at revision {revision}"),
        }
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reply::Done { revision } => write!(f, ", reply: done{}", format_revision(*revision)),
            Reply::ConditionFalse { now: None } => write!(f, ", reply: key absent"),
            Reply::ConditionFalse { now } => write!(f, ", reply: condition false{}", format_revision(*now)),
            Reply::Absent => write!(f, ", reply: nothing to delete"),
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {} ", self.client)?;
        match self.action {
            Action::Write { value } => write!(f, "wrote {value}")?,
            Action::Delete { existed: Some(false) } => write!(f, "deleted, reply: nothing to delete")?,
            Action::Delete { .. } => write!(f, "deleted")?,
            Action::Read { found } => write!(f, "read {}", format_value(found))?,
            Action::Get { found: None } => write!(f, "read nothing")?,
            Action::Get { found: Some(held) } => {
                write!(f, "read {}{}", held.value, format_revision(Some(held.revision)))?
            }
            Action::Put { value, when, .. } => write!(f, "wrote {value}{when}")?,
            Action::Remove { when, .. } => write!(f, "deleted{when}")?,
        }

        if let Action::Put { reply: Some(reply), .. } | Action::Remove { reply: Some(reply), .. } =
            self.action
        {
            write!(f, "{reply}")?;
        }

        match self.returned {
            Some(returned) => write!(f, " between {} and {returned}", self.called),
            None => write!(f, " after {}, outcome unknown", self.called),
        }
    }
}
