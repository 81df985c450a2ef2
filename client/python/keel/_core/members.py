"""Keeps the list of members and their health, and picks the member for a request."""

from __future__ import annotations

import logging
import math
import random
import time
from collections.abc import Collection, Iterable

from .._settings import Address
from .failure import Failure
from .transport import Pool

_log = logging.getLogger("keel")


class Member:
    """One address of a member."""

    def __init__(self, address: Address, is_seed: bool) -> None:
        self.address = address
        self.is_seed = is_seed
        self.pool = Pool(address)
        self.first_failure: Failure | None = None  # why the first contact fails
        self.id = 0
        self.cluster_id = 0
        self.is_learner = False
        self.is_silent = False
        self.fenced_at = -math.inf  # when it has last refused as fenced, until it answers again
        self.leaderless_at: float | None = None  # the time of its last status, if it had no leader
        self.round_trip_s = 0.0
        self.failures = 0
        self.down_until = 0.0
        self.probed_at = 0.0  # when the first of its unanswered probes was sent
        self.busy_until = 0.0  # the delay of that probe counts from this time

    def note_data(self, sent_at: float, now: float) -> None:
        # Newer data does not count, because a member without a majority may still send some.
        if sent_at <= self.probed_at:
            self.busy_until = max(self.busy_until, now)

    def is_up(self, now: float) -> bool:
        return not self.is_silent and self.down_until <= now and self.fenced_at == -math.inf

    def note_answer(self) -> None:
        self.failures = 0
        self.down_until = 0.0
        self.fenced_at = -math.inf

    def note_unreachable(self, now: float) -> None:
        # Many calls fail together when a connection breaks. They count once.
        if self.down_until <= now:
            pause_s = min(5.0, 0.1 * (1 << min(self.failures, 6)))
            self.down_until = now + pause_s * random.uniform(0.75, 1)
            self.failures += 1


class Members:
    """The members and their leader."""

    def __init__(self, seeds: Iterable[Address]) -> None:
        self.all = tuple(Member(address, is_seed=True) for address in seeds)
        self.leader: Member | None = None
        self.term = 0
        self.cluster_id = 0
        self._leader_id = 0
        self._fence: Failure | None = None

    def set_listed(self, addresses: Iterable[Address]) -> None:
        """Replaces the addresses that the cluster has named."""
        before = {member.address: member for member in self.all}
        after = {address: member for address, member in before.items() if member.is_seed}
        for address in addresses:
            after[address] = before.get(address) or Member(address, is_seed=False)
        self.all = tuple(after.values())
        self._find_leader()
        for address in before.keys() - after.keys():
            before[address].pool.close()

    def identify(self, member: Member, cluster_id: int, member_id: int) -> None:
        member.cluster_id, member.id = cluster_id, member_id
        if member.is_seed and cluster_id != self.cluster_id:
            # A restored cluster has a new id, and its terms start again.
            self.cluster_id, self.term, self._leader_id = cluster_id, 0, 0
        self._find_leader()

    def note_leader(self, witness: Member, leader_id: int, term: int) -> None:
        if leader_id and term >= self.term and self.belongs(witness) and not witness.is_silent:
            self.term, self._leader_id = term, leader_id
            self._find_leader()

    def forget_leader(self, member: Member) -> None:
        if self.leader is member:
            self.leader, self._leader_id = None, 0

    def note_fence(self, member: Member, refusal: Failure) -> None:
        member.fenced_at, self._fence = time.monotonic(), refusal
        self.forget_leader(member)

    def find_fence(self, since: float, everywhere: bool = True) -> Failure | None:
        """Returns the refusal if every seed, or else any, has refused as fenced since that time."""
        are_fenced = [each.fenced_at >= since for each in self.all if each.is_seed]
        return self._fence if (all if everywhere else any)(are_fenced) else None

    def _find_leader(self) -> None:
        now = time.monotonic()
        addresses = [each for each in self.voters() if each.id == self._leader_id != 0]
        leader = min(addresses, key=lambda each: not each.is_up(now), default=None)
        if leader is not None and leader is not self.leader:
            _log.debug("the leader is %s", leader.address)
        self.leader = leader

    def belongs(self, member: Member) -> bool:
        # A member may advertise an address, such as localhost, that leads to another cluster here.
        return member.is_seed or member.cluster_id == self.cluster_id != 0

    def describe_cluster(self, to: Member) -> tuple[tuple[str, str], ...]:
        """Returns the metadata that makes another cluster refuse a call. A seed may be restored."""
        return () if to.is_seed else (("keel-cluster-id", str(self.cluster_id)),)

    def voters(self) -> list[Member]:
        return [each for each in self.all if self.belongs(each) and not each.is_learner]

    def pick(self, now: float, avoid: Member | None = None, wants_leader: bool = True) -> Member:
        """Returns the best member, even if all of them are down."""
        leader = self.leader
        if wants_leader and leader is not None and leader is not avoid and leader.is_up(now):
            return leader

        def rank(member: Member) -> tuple[float, ...]:
            # A fence can be undone, so the fenced members come last, and take turns.
            # A silent member would hold the call, so even the one that has just failed is better.
            health = member.fenced_at, member.is_silent, member is avoid
            return *health, max(now, member.down_until), not member.id, random.random()

        return min(self.voters() or self.all[:1], key=rank)

    def pick_another(self, now: float, taken: Collection[Member]) -> Member | None:
        """Returns a healthy member that is not taken, also under another address."""
        ids = {each.id for each in taken if each.id}  # No id is known before the login.
        up = [each for each in self.voters() if each.is_up(now)]
        free = [each for each in up if each not in taken and each.id not in ids]
        if self.leader in free:
            return self.leader
        return random.choice(free) if free else None
