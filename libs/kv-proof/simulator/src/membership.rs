//! Membership, modelled on kvfront: coordinators poll the status of all nodes, admit them as voters, and refill a node whose disk was lost.

use std::rc::Rc;

use register::membership::{NodeRequest, NodeStatus, ObservedNode, Peer, hide_empty_nodes};
use register::reconfiguration::Stage;
use register::rollback::KnownCommits;
use register::rollback::old_files::{Amendment, Files, decide};
use register::voting::plan;
use register::{Ballot, HlcTime, Standing};

use crate::coordinator::state::Filling;
use crate::copies::survey::Survey;
use crate::event::SimEvent;
use crate::ids::small;
use crate::ring::{DocumentId, NodeSet, Under, View};
use crate::time::{MAX_SKEW_MS, US_PER_MS};
use crate::world::World;

/// How long a coordinator collects the responses of the nodes before it evaluates them, in microseconds.
const LISTEN_US: u64 = 100 * US_PER_MS;
/// The usual wait in worlds with ring changes. It is short, so that many changes fit into a world.
const LISTEN_BRIEFLY_US: u64 = 6 * US_PER_MS;
/// After a node's start, each coordinator requests its status within this time, in microseconds.
const POLL_WITHIN_US: u64 = 200 * US_PER_MS;

impl World<'_> {
    /// At the start, either all nodes vote and know each other, or no node knows any other.
    pub(crate) fn init_membership(&mut self) {
        if self.kind.first_start {
            self.poll_nodes_soon();
            return;
        }
        for front in &mut self.fronts {
            front.has_seen_voter = true;
            if self.kind.tracks_commits() {
                front.commits = vec![KnownCommits::default(); self.nodes.len()];
            }
        }
        let view = Rc::clone(self.newest_view());
        for node in view.members.iter() {
            let mut peers = Vec::new();
            for other in view.members.iter().filter(|other| *other != node) {
                peers.push(Peer {
                    name: self.node_name(other),
                    generation: 1,
                    incarnation: self.nodes[other].disk.status.incarnation,
                    commit: 0,
                });
            }
            let status = &mut self.nodes[node].disk.status;
            status.generation = 1;
            status.standing = Standing::Voting;
            status.epoch = Some(view.document.epoch);
            status.peers = peers;
        }
        if self.plan.watches_nodes {
            for front in 0..self.fronts.len() {
                self.node_pass_soon(front, self.plan.membership_us);
            }
        }
    }

    /// A node has started, so coordinators will request its status.
    pub(crate) fn poll_nodes_soon(&mut self) {
        for front in 0..self.fronts.len() {
            self.node_pass_soon(front, POLL_WITHIN_US);
        }
    }

    pub(crate) fn node_pass_soon(&mut self, front: usize, within_us: u64) {
        if std::mem::replace(&mut self.fronts[front].poll_scheduled, true) {
            self.fronts[front].poll_again = true;
            return;
        }
        let after = self.rng.range(US_PER_MS, within_us);
        let (front, start) = (small(front), self.fronts[front].start);
        self.after(after, SimEvent::NodePass { front, start });
    }

    /// How long a coordinator collects responses in one pass.
    pub(crate) fn listen_us(&mut self) -> u64 {
        if self.kind.changes.is_some() && self.rng.per_mille(900) { LISTEN_BRIEFLY_US } else { LISTEN_US }
    }

    /// Called when a coordinator adopts a newer ring document, because a status poll or a refill must not span two documents.
    pub(crate) fn reset_maintenance(&mut self, front: usize) {
        let front = &mut self.fronts[front];
        front.seen.fill(None);
        front.filling = None;
        front.tasks = 0;
    }

    /// A coordinator requests the status of every member.
    pub(crate) fn node_pass(&mut self, front: u8, start: u32) {
        let index = usize::from(front);
        if self.fronts[index].start != start {
            return;
        }
        let nodes = self.nodes.len();
        self.fronts[index].pass += 1;
        self.fronts[index].commits_at_pass = self.fronts[index].commits.clone();
        self.fronts[index].seen = vec![None; nodes];
        for node in self.view_of(index).members.iter() {
            self.send_node_request(index, node, NodeRequest::Status);
        }
        let after = self.listen_us();
        self.after(after, SimEvent::NodePlan { front, start });
    }

    fn send_node_request(&mut self, front: usize, node: usize, request: NodeRequest) {
        self.send_amended(front, node, request, None);
    }

    fn send_amended(&mut self, front: usize, node: usize, request: NodeRequest, amendment: Option<Amendment>) {
        let wall_ms = self.wall_ms(self.fronts[front].offset_ms);
        let what = SimEvent::NodeAsk {
            front: small(front),
            start: self.fronts[front].start,
            pass: self.fronts[front].pass,
            node: small(node),
            clock: self.fronts[front].clock().tick(wall_ms),
            request: Box::new(Under { document: self.fronts[front].following.document, what: (request, amendment) }),
        };
        if !self.chance(self.plan.loss_per_mille) {
            let after = self.delay_us();
            self.after(after, what);
        }
    }

    pub(crate) fn on_node_request(
        &mut self,
        front: u8,
        (start, pass): (u32, u32),
        node: u8,
        clock: HlcTime,
        request: &Under<(NodeRequest, Option<Amendment>)>,
    ) {
        let (document, (request, amendment)) = (request.document, &request.what);
        let (index, from) = (usize::from(node), usize::from(front));
        if !self.nodes[index].up || self.fronts[from].requests_cut >> index & 1 == 1 {
            return;
        }
        let wall_ms = self.wall_ms(self.nodes[index].offset_ms);
        if self.nodes[index].observe_clock(clock, wall_ms).is_err() {
            return;
        }
        if !self.accepts_document(index, document) {
            self.reject(index, from);
            return;
        }
        let (fresh, epoch) = (self.new_incarnation(), self.view(document).document.epoch);
        let sets_bar = self.copies(from);
        let shell = &mut self.nodes[index];
        let decision = decide(&shell.disk.status, request, *amendment, fresh, epoch);
        if shell.full && decision.status.is_some() {
            return;
        }
        shell.apply_membership(decision.status, decision.drop);
        if let (NodeRequest::Refill { above, .. }, true) = (request, decision.done) {
            shell.deliveries.forget_up_to(above.time);
            shell.disk.bar = Ballot::ZERO;
        }
        let raised = match request {
            NodeRequest::Raise { floor } if decision.done => Some(*floor),
            _ => None,
        };
        if let Some(bar) = raised.filter(|bar| sets_bar && *bar > shell.disk.bar) {
            shell.disk.bar = bar;
            shell.disk.status.commit += 1;
        }
        if let (Some(floor), Some(liveness)) = (raised, &mut self.liveness) {
            liveness.first_raises_us.entry((index, floor)).or_insert(self.now_us);
        }
        let what = SimEvent::NodeTold {
            front,
            start,
            pass,
            node,
            clock: shell.reading(wall_ms),
            raised,
            status: Box::new(Under { document, what: shell.disk.status.clone() }),
        };
        let cut = self.fronts[from].responses_cut >> index & 1 == 1;
        if !cut && !self.chance(self.plan.loss_per_mille) {
            let after = self.delay_us();
            self.after(after, what);
        }
    }

    pub(crate) fn on_node_response(
        &mut self,
        front: u8,
        (start, pass): (u32, u32),
        node: u8,
        clock: HlcTime,
        raised: Option<Ballot>,
        status: Under<NodeStatus>,
    ) {
        let (document, status) = (status.document, status.what);
        let epoch = self.view(document).document.epoch;
        let wall_ms = self.wall_ms(self.fronts[usize::from(front)].offset_ms);
        let shell = &mut self.fronts[usize::from(front)];
        if shell.start != start
            || shell.clock().observe(clock, wall_ms).is_err()
            || shell.following.document != document
        {
            return;
        }
        // A node with a new database must adopt the ring document first. Until then its status is ignored.
        if document > DocumentId::FIRST && status.epoch != Some(epoch) {
            return self.compare_documents(usize::from(front), usize::from(node));
        }
        if let (Some(floor), Some(filling)) = (raised, &mut shell.filling)
            && floor == filling.above
        {
            filling.raised |= 1 << node;
        }
        // Ignore responses from an earlier pass: they may be out of date, and an admission may depend on them.
        if shell.pass == pass
            && let Some(seen) = shell.seen.get_mut(usize::from(node))
        {
            shell.has_seen_voter |= status.standing == Standing::Voting;
            if let Some(at_send) = shell.commits_at_pass.get(usize::from(node)) {
                Files::of(&status, None).compare(&mut shell.commits[usize::from(node)], at_send);
            }
            *seen = Some(status);
        }
    }

    /// Evaluates the responses and sends the requests that follow from them.
    pub(crate) fn node_plan(&mut self, front: u8, start: u32) {
        let index = usize::from(front);
        if self.fronts[index].start != start {
            return;
        }
        self.fronts[index].poll_scheduled = false;
        let poll_again = std::mem::take(&mut self.fronts[index].poll_again);
        let view = Rc::clone(self.view_of(index));
        let members: Vec<usize> = view.members.iter().collect();
        let mut statuses = std::mem::take(&mut self.fronts[index].seen);
        let mut seen: Vec<ObservedNode> = members
            .iter()
            .map(|node| ObservedNode {
                name: self.node_name(*node),
                status: statuses.get_mut(*node).and_then(Option::take),
            })
            .collect();
        let wall_ms = self.wall_ms(self.fronts[index].offset_ms);
        // `above` bounds all existing ballots: none is further ahead than two machines' clocks can differ. It is based on the hybrid clock
        // too, because the wall clock may just have jumped back.
        let now_ms = wall_ms.max(self.fronts[index].clock().last().unix_ms());
        let above = Ballot { time: HlcTime::from_unix_ms(now_ms + 2 * MAX_SKEW_MS), incarnation: 0 };
        let shell = &self.fronts[index];
        hide_empty_nodes(&mut seen, shell.has_seen_voter || view.document.number > 1);
        let known = |node: &usize| shell.commits.get(*node).copied().unwrap_or_default();
        let known: Vec<_> = members.iter().map(known).collect();
        let plan = plan(&seen, &known, &view.document, above);
        let all_vote =
            seen.iter().all(|seen| seen.status.as_ref().is_some_and(|status| status.standing == Standing::Voting));
        for (position, request) in plan.requests {
            self.send_amended(index, members[position], request, plan.amendments[position]);
        }
        if view.document.stage() != Stage::Joint {
            self.fill(index, &view, &seen);
        }
        if !all_vote || poll_again {
            self.node_pass_soon(index, 2 * POLL_WITHIN_US);
        } else if self.plan.watches_nodes && !self.faults_stopped {
            self.node_pass_soon(index, self.plan.membership_us);
        }
    }

    /// Continues refilling a node whose disk was lost. Nodes of the settled ring come first, because the others are filled from them.
    fn fill(&mut self, front: usize, view: &View, seen: &[ObservedNode]) {
        let targets = view.members.iter().zip(seen).filter_map(|(node, seen)| {
            let status = seen.status.as_ref()?;
            match status.standing {
                Standing::Filling { above } => Some((node, status.incarnation, above)),
                _ => None,
            }
        });
        let target = targets.min_by_key(|(node, ..)| !view.settled.contains(*node));
        let Some((node, incarnation, above)) = target else {
            return;
        };
        // Like kvfront, wait for the floor's time, or clients' writes would fail until then. Safety must not depend on that.
        if (self.liveness.is_some() || self.kind.copies_keys())
            && self.wall_ms(self.fronts[front].offset_ms) <= above.time.unix_ms()
        {
            return;
        }
        let is_same =
            |filling: &Filling| (filling.node, filling.incarnation, filling.above) == (node, incarnation, above);
        if !self.fronts[front].filling.as_ref().is_some_and(is_same) {
            let number = self.new_number();
            self.fronts[front].filling =
                Some(Filling { number, node, incarnation, above, raised: 1 << node, in_flight: None, again: false });
        }
        let Some(filling) = &self.fronts[front].filling else {
            return;
        };
        let missing = NodeSet(view.settled.0 & !filling.raised);
        if missing != NodeSet::default() {
            for other in missing.iter() {
                self.send_node_request(front, other, NodeRequest::Raise { floor: above });
            }
            return;
        }
        if filling.in_flight.is_none() {
            self.refill_keys(front, view, node);
        }
    }

    /// Lists the records that the other nodes of the settled ring hold of the node's keys, and starts a task for each.
    fn refill_keys(&mut self, front: usize, view: &View, target: usize) {
        let cut = self.fronts[front].requests_cut | self.fronts[front].responses_cut;
        let is_filling = |node: &usize| matches!(self.nodes[*node].disk.status.standing, Standing::Filling { .. });
        let reachable = |node: usize| {
            let shell = &self.nodes[node];
            let responds = shell.up && !shell.paused && cut >> node & 1 == 0 && self.accepts_document(node, view.id());
            responds && (shell.votes() || is_filling(&node))
        };
        // Several nodes may have missed a whole ring version. They are refilled together if the ring tolerates that many failures.
        let lost = view.settled.iter().filter(|node| *node == target || is_filling(node));
        let is_tolerated = lost.count() <= view.document.ring.may_be_missing().max(1);
        if !is_tolerated || !view.settled.iter().all(|node| node == target || reachable(node)) {
            return;
        }
        let mut keys = Vec::new();
        for (key, ranked) in view.keys.iter().enumerate() {
            let Some(rank) = ranked.nodes.iter().position(|node| usize::from(*node) == target) else {
                continue;
            };
            let held = |node: &u8| {
                let disk = &self.nodes[usize::from(*node)].disk;
                let is_damaged = disk.damage(key).is_some() && self.rules.refills_damaged_keys();
                usize::from(*node) != target
                    && (is_damaged || disk.record(key).is_some_and(|record| record.state.is_some()))
            };
            if ranked.nodes[..ranked.lists.voters()].iter().any(held) {
                keys.push((key, rank));
            }
        }
        let Some(filling) = &mut self.fronts[front].filling else {
            return;
        };
        filling.in_flight = Some(keys.len());
        filling.again = false;
        let filling = filling.number;
        for (key, rank) in &keys {
            self.refill_key(front, Survey::new(filling, *key, view.keys[*key].lists.clone(), *rank));
        }
        if keys.is_empty() {
            self.filled(front);
        }
    }

    /// A task of the refill with this number has ended.
    pub(crate) fn refill_ended(&mut self, front: usize, number: u32, done: bool) {
        let Some(filling) = &mut self.fronts[front].filling else {
            return;
        };
        if filling.number != number {
            return;
        }
        filling.again |= !done;
        if let Some(in_flight) = &mut filling.in_flight {
            *in_flight = in_flight.saturating_sub(1);
            if *in_flight == 0 {
                self.filled(front);
            }
        }
    }

    fn filled(&mut self, front: usize) {
        let Some(filling) = &mut self.fronts[front].filling else {
            return;
        };
        let (again, node) = (filling.again, filling.node);
        let vote = NodeRequest::Vote { incarnation: filling.incarnation, above: filling.above };
        filling.in_flight = None;
        // Before losing its disk, the node may have voted under a newer, already chosen document. It must not vote under the previous one.
        let may_have_proposal =
            self.has_proposal(node) || self.nodes[node].disk.damage(self.successor_slot()).is_some();
        if !again && !may_have_proposal {
            self.send_node_request(front, node, vote);
        }
        self.node_pass_soon(front, POLL_WITHIN_US);
    }

    /// Whether every other member remembers a later state of a node than its backup has. Only then can the backup be recognised as an old
    /// copy.
    pub(crate) fn is_remembered_beyond_backup(&mut self, node: usize) -> bool {
        let (name, members) = (self.node_name(node), self.newest_view().members);
        let Some(backup) = &self.nodes[node].backup else {
            return false;
        };
        let (generation, incarnation, commit) =
            (backup.status.generation, backup.status.incarnation, backup.status.commit);
        let beyond = |peer: &Peer| {
            peer.name == name
                && (peer.generation > generation || peer.incarnation == incarnation && peer.commit > commit)
        };
        let mut others = members.iter().filter(|other| *other != node);
        members.contains(node) && others.all(|other| self.nodes[other].disk.status.peers.iter().any(beyond))
    }
}
