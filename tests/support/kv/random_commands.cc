#include "tests/support/kv/random_commands.h"

#include <string_view>
#include <utility>

namespace keel::kv {

std::string RandomCommands::Key() {
  if (prng_.OneIn(200)) return {};
  std::string key(1, static_cast<char>('a' + prng_.Below(4)));
  // Zero bytes and 0xff reveal mistakes in the escaping of keys.
  const std::string_view alphabet(
      "\0\x01\xff"
      "bc",
      5);
  for (uint64_t i = prng_.Below(3); i > 0; --i) key.push_back(alphabet[prng_.Below(5)]);
  return key;
}

std::string RandomCommands::Value() {
  return std::string(prng_.Below(20), static_cast<char>('0' + prng_.Below(4)));
}

KeyRange RandomCommands::NextKeys() {
  KeyRange keys{.begin = Key(), .end = {}};
  switch (prng_.Below(5)) {
    case 0:
      keys.end = Key();
      break;
    case 1:
      keys.end.assign(1, '\0');
      break;
    case 2:
      keys = PrefixRange(keys.begin);
      break;
    default:
      break;
  }
  return keys;
}

Revision RandomCommands::NextRevision(const Hints& hints) {
  const uint64_t low = hints.compacted.value() > 2 ? hints.compacted.value() - 2 : 1;
  return Revision(prng_.Between(low, hints.revision.value() + 1));
}

AddOp RandomCommands::Add() {
  AddOp add{.key = prng_.OneIn(3) ? Key() : "n" + std::to_string(prng_.Below(6)),
            .delta = static_cast<int64_t>(prng_.Below(8)) - 2};
  if (prng_.OneIn(30)) add.delta = prng_.OneIn(2) ? INT64_MAX : INT64_MIN;
  if (prng_.OneIn(4)) add.min = 0;
  if (prng_.OneIn(8)) add.max = static_cast<int64_t>(prng_.Below(10));
  return add;
}

PutOp RandomCommands::Put(const Hints& hints) {
  PutOp put{.key = Key(), .value = Value(), .lease = {}, .prev_kv = prng_.OneIn(4)};
  if (prng_.OneIn(4)) put.lease = AnyLease();
  if (prng_.OneIn(12)) {
    put.ignore_value = true;
    if (!prng_.OneIn(8)) put.value.clear();
  }
  if (prng_.OneIn(12)) {
    put.ignore_lease = true;
    if (!prng_.OneIn(8)) put.lease = LeaseId();
  }
  const bool has_lifetime = put.ignore_lease || !put.lease.IsNone();
  if (prng_.OneIn(has_lifetime ? 30 : 4)) {
    put.ttl_ms = prng_.OneIn(8) ? 100'000 : 10 * prng_.Between(1, 30);
    if (prng_.OneIn(50)) put.ttl_ms = kLeaseTtlMax * 1'000 + prng_.Below(2);
  }
  if (prng_.OneIn(has_lifetime || put.ttl_ms != 0 ? 60 : 8)) {
    put.expires_at_ms = (prng_.OneIn(4) ? 0 : hints.now_ms) + 10 * prng_.Between(1, 30);
  }
  put.create_only = prng_.OneIn(20);
  return put;
}

DeleteRangeOp RandomCommands::Delete() {
  DeleteRangeOp remove{.keys = NextKeys(), .prev_kv = prng_.OneIn(3)};
  // Half of the deletes affect a single key, so that the store does not stay empty.
  if (prng_.OneIn(2)) remove.keys.end.clear();
  return remove;
}

RangeRequest RandomCommands::NextRange(const Hints& hints) {
  RangeRequest range{.keys = NextKeys()};
  if (prng_.OneIn(2)) range.revision = NextRevision(hints);
  if (prng_.OneIn(3)) range.limit = prng_.Below(6);
  range.sort_order = static_cast<SortOrder>(prng_.Below(3));
  if (prng_.OneIn(2)) range.sort_target = static_cast<SortTarget>(prng_.Below(5));
  range.keys_only = prng_.OneIn(5);
  range.count_only = prng_.OneIn(6);
  range.skip_count = prng_.OneIn(3);
  if (prng_.OneIn(6)) range.min_mod = NextRevision(hints);
  if (prng_.OneIn(6)) range.max_mod = NextRevision(hints);
  if (prng_.OneIn(6)) range.min_create = NextRevision(hints);
  if (prng_.OneIn(6)) range.max_create = NextRevision(hints);
  return range;
}

Compare RandomCommands::NextCompare(const Hints& hints) {
  Compare compare{.keys = NextKeys(),
                  .result = static_cast<CompareResult>(prng_.Below(4)),
                  .target = static_cast<CompareTarget>(prng_.Below(7))};
  compare.number = prng_.OneIn(2) ? prng_.Below(4) : NextRevision(hints).value();
  compare.value = Value();
  if (compare.target == CompareTarget::kNumber && prng_.OneIn(2)) {
    compare.keys = {.begin = "n" + std::to_string(prng_.Below(6))};
    compare.number = prng_.Below(8) - 2;
  }
  return compare;
}

TxnOp RandomCommands::Txn(const Hints& hints, int depth, Ops ops) {
  TxnOp txn;
  for (uint64_t i = prng_.Below(3); i > 0; --i) txn.compares.push_back(NextCompare(hints));
  for (auto* branch : {&txn.success, &txn.failure}) {
    while (ops == Ops::kAll && prng_.OneIn(4)) branch->emplace_back(Add());
    for (uint64_t i = prng_.Below(4); i > 0; --i) {
      if (ops == Ops::kAll && prng_.OneIn(12)) branch->emplace_back(Add());
      const uint64_t kind = ops == Ops::kReads ? prng_.Between(6, 9) : prng_.Below(10);
      if (kind < 4) {
        branch->emplace_back(Put(hints));
      } else if (kind < 6) {
        branch->emplace_back(Delete());
      } else if (kind < 9 || depth >= 3) {
        branch->emplace_back(NextRange(hints));
      } else {
        NestedTxn nested;
        nested.txn.push_back(Txn(hints, depth + 1, ops));
        branch->emplace_back(std::move(nested));
      }
    }
    if (ops != Ops::kReads && prng_.OneIn(8)) {
      // A nested delete takes back a nested put, and reads see the key before and after.
      const PutOp put = Put(hints);
      DeleteRangeOp remove = Delete();
      remove.keys = prng_.OneIn(4) ? PrefixRange(put.key) : KeyRange{.begin = put.key};
      const RangeRequest read{.keys = remove.keys, .count_only = prng_.OneIn(3)};
      branch->emplace_back(NestedTxn{{TxnOp{.success = {put, read}}}});
      branch->emplace_back(NestedTxn{{TxnOp{.success = {remove, read}}}});
    }
    if (prng_.OneIn(300)) branch->emplace_back();
  }
  return txn;
}

Command RandomCommands::Next(const Hints& hints) {
  Command command;
  const uint64_t kind = prng_.Below(100);
  if (kind < 5) {
    command.operation = ExpireKeysOp();
  } else if (kind < 46) {
    command.operation = Put(hints);
  } else if (kind < 56) {
    command.operation = Delete();
  } else if (kind < 90) {
    command.operation = Txn(hints, 0);
  } else if (kind < 94) {
    command.operation = LeaseGrantOp{.id = AnyLease(), .ttl_s = 1 + prng_.Below(100)};
  } else if (kind < 97) {
    LeaseRevokeOp revoke{.ids = {AnyLease()}, .leader_term = {}};
    if (prng_.OneIn(2)) {
      revoke.ids.push_back(AnyLease());
      revoke.leader_term = prng_.OneIn(4) ? hints.term.Next() : hints.term;
    }
    command.operation = std::move(revoke);
  } else if (kind < 99) {
    // etcd treats a compaction at revision 0 specially.
    const Revision at = prng_.OneIn(4) ? Revision() : NextRevision(hints);
    command.operation = CompactOp{.revision = at};
  } else if (const LeaseId lease = AnyLease(); hints.revision.value() % 2 == 0) {
    command.operation = LeaseCheckpointOp{.remainders = {{.id = lease, .remaining_s = 5}}};
  } else {
    // Kept history must change nothing for any other reader.
    command.operation = KeepHistoryOp{.prefix = "a", .versions = hints.revision.value() % 3 * 10};
  }
  return command;
}

}  // namespace keel::kv
