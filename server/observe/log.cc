#include "server/observe/log.h"

namespace keel {

namespace {

thread_local const LogStatement* current_statement = nullptr;

}  // namespace

LogStatement::~LogStatement() {
  current_statement = this;
  google::LogMessage(file_, line_, SeverityOf(level_)).stream() << event_.ToString();
  current_statement = nullptr;
}

const LogStatement* LogStatement::Current() { return current_statement; }

}  // namespace keel
