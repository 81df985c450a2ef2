#include "tools/waldump/arguments.h"

#include <gflags/gflags.h>

#include "tools/flags/flags.h"

DEFINE_bool(records, false, "also print every record");
DEFINE_uint64(from, 0, "INDEX: with --records, print only entries from this index on");
DEFINE_uint64(to, 0, "INDEX: with --records, print only entries up to this index");
DEFINE_uint64(payload_bytes, 32, "N: show at most N bytes of each payload");
DEFINE_bool(hex, false, "show payloads in hexadecimal");
DEFINE_string(encryption_key_file, "", "FILE: the key of an encrypted log, as keeld gets it");
DEFINE_string(encryption_key_command, "", "COMMAND: a shell command that prints that key");

namespace keel::waldump {

Result<Arguments> ParseArguments(int argc, const char* const* argv) {
  const flags::CommandLine line = flags::Parse(__FILE__, argc, argv);
  if (line.wants_help) return Arguments{.wants_help = true};
  if (line.words.size() != 1) {
    return InvalidArgument("give one path: the directory of a log, or a vote file");
  }
  return Arguments{
      .path = line.words.front(),
      .shows_records = FLAGS_records,
      .first_index = FLAGS_from,
      .last_index = flags::IsGiven("to") ? FLAGS_to : UINT64_MAX,
      .payload_bytes_max = FLAGS_payload_bytes,
      .shows_hex = FLAGS_hex,
      .key = {.file = FLAGS_encryption_key_file, .command = FLAGS_encryption_key_command}};
}

std::string HelpText() {
  return R"(Usage: waldump [OPTIONS] PATH

Prints and checks the log of a Keel member, or its vote file. It changes nothing. The member may be
running; the end of its log then keeps changing.

  PATH                   the log's directory (DATA-DIR/wal), or the vote file (DATA-DIR/vote)

)" + flags::Describe(__FILE__) +
         R"(
Examples:
  waldump /var/lib/keel/wal
  waldump --records --from 1200 --to 1300 /var/lib/keel/wal
  waldump /var/lib/keel/vote

The last line is for scripts. For a log:
  waldump: segments=N records=N entries=N base=I first=I last=I term=T closed=0|1 cut=0|1 damage=0|1
For a vote file:
  waldump: term=T vote=M boot=N damaged=0|1 log=0|1 slots=N

Exit code: 0 valid (also with an unfinished write at the end), 1 damaged, 2 invalid command line, 3 the
files cannot be read, or there is no log. The format is described in docs/design/wal_format.md.
)";
}

}  // namespace keel::waldump
