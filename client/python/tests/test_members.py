"""Tests the choice of a member."""

from keel._core.members import Members
from keel._settings import Address


def test_a_late_login_finds_another_member_although_no_id_is_known_yet():
    members = Members(Address("127.0.0.1", port, False) for port in (1, 2))
    first, second = members.all
    assert members.pick_another(0, [first]) is second
    first.id = second.id = 7
    assert members.pick_another(0, [first]) is None
