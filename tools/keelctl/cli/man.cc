// man: prints the man page keelctl(1).
#include "tools/keelctl/cli/help.h"

namespace keel::ctl {
namespace {

// Escapes text for roff, which treats lines that begin with . or ' as commands, and \ as an escape
// character.
std::string Roff(std::string_view text) {
  std::string out;
  bool at_start = true;
  for (const char c : text) {
    if (at_start && (c == '.' || c == '\'')) out += "\\&";
    at_start = c == '\n';
    if (c == '\\') {
      out += "\\e";
    } else if (c == '-') {
      out += "\\-";
    } else {
      out += c;
    }
  }
  return out;
}

std::string FlagEntries(std::span<const Flag> flags) {
  std::string out;
  for (const Flag& flag : flags) {
    out += ".TP\n.B ";
    if (flag.letter != 0) out += Roff("-" + std::string(1, flag.letter) + ", ");
    out += Roff("--" + std::string(flag.name));
    if (!flag.fallback.empty() && flag.kind != FlagKind::kSwitch) {
      out += " \\fR(default " + Roff(flag.fallback) + ")\\fP";
    }
    out += "\n" + Roff(flag.help) + "\n";
  }
  return out;
}

ExitCode RunMan(CommandContext& context) {
  context.Out(ManPage());
  return ExitCode::kSuccess;
}

const Registration kManCommand(heading::kAbout, 30,
                               {{"man", "", "Prints the manual page in roff format", RunMan,
                                 "Read it: keelctl man | man -l -\n"}});

}  // namespace

std::string ManPage() {
  std::string out =
      ".TH KEELCTL 1 \"\" \"Keel " KEEL_VERSION
      "\" \"User Commands\"\n"
      ".SH NAME\nkeelctl \\- the command line of Keel, and of any etcd v3 cluster\n"
      ".SH SYNOPSIS\n.B keelctl\n[\\fIglobal options\\fR] \\fIcommand\\fR [\\fIoptions\\fR] "
      "[\\fIarguments\\fR]\n"
      ".SH DESCRIPTION\n"
      "It has the commands of etcdctl, but \\fBsnapshot save\\fR writes Keel's own format.\n.PP\n" +
      Roff(kDurationDetails) + Roff(kMomentDetails) + ".SH COMMANDS\n";
  for (const Command& command : Commands()) {
    out += ".SS " +
           Roff("keelctl " + std::string(command.name) +
                (command.usage.empty() ? "" : " " + std::string(command.usage))) +
           "\n" + Roff(command.summary) + ".\n";
    if (!command.details.empty()) out += ".PP\n.nf\n" + Roff(command.details) + ".fi\n";
    out += FlagEntries(command.flags);
  }
  out += ".SH GLOBAL OPTIONS\n" + FlagEntries(GlobalFlags());
  return out +
         ".SH ENVIRONMENT\nKEELCTL_NAME, or otherwise ETCDCTL_NAME, sets the global option "
         "\\-\\-name: for example KEELCTL_ENDPOINTS or KEELCTL_WRITE_OUT.\n"
         ".SH FILES\n.TP\n.I ~/.config/keel/keelctl.conf\nProfiles: [name], and NAME = VALUE for "
         "global options below it. KEELCTL_CONFIG names another file.\n"
         ".SH EXIT STATUS\n0 success, 1 an error, 2 no connection, 3 wrong input, 4 an unsupported "
         "value, 5 interrupted, 6 a file, 128 wrong arguments.\n";
}

}  // namespace keel::ctl
