#include "net/rpc/call_registry.h"

#include <utility>

namespace keel::net {

ConnectionId CallRegistry::Add(CallSink* sink) { return slots_.Add({.calls = sink}); }

ConnectionId CallRegistry::Add(HttpSink* sink) { return slots_.Add({.http = sink}); }

void CallRegistry::Remove(ConnectionId connection) { slots_.Remove(connection); }

CallRegistry::Slot CallRegistry::SlotOf(ConnectionId connection) const {
  const Slot* const slot = slots_.Find(connection);
  return slot == nullptr ? Slot() : *slot;
}

CallSink* CallRegistry::Find(CallId call) const { return SlotOf(call.connection).calls; }

CallAccount* CallRegistry::FindAccount(CallId call) const {
  if (CallSink* const sink = Find(call)) return sink;
  return FindHttp(call);
}

WriteResult CallRegistry::Write(CallId call, Payload message) {
  CallSink* sink = Find(call);
  return sink == nullptr ? WriteResult::kGone : sink->Write(call, std::move(message));
}

void CallRegistry::Finish(CallId call, Ending ending) {
  if (CallSink* sink = Find(call)) sink->Finish(call, std::move(ending));
}

void CallRegistry::ResumeReads(CallId call) {
  if (CallSink* sink = Find(call)) sink->ResumeReads(call);
}

bool CallRegistry::IsOpen(CallId call) const {
  const CallSink* sink = Find(call);
  return sink != nullptr && sink->IsOpen(call);
}

bool CallRegistry::IsSending(CallId call) const {
  const CallAccount* sink = FindAccount(call);
  return sink != nullptr && sink->IsSending(call);
}

bool CallRegistry::CheckClientReads(CallId call) {
  CallAccount* sink = FindAccount(call);
  return sink == nullptr || sink->CheckClientReads(call);
}

void CallRegistry::SetOnWritable(CallId call, std::function<void()> on_writable) {
  if (CallSink* sink = Find(call)) sink->SetOnWritable(call, std::move(on_writable));
}

bool CallRegistry::TakesParts(CallId call) const {
  const CallSink* sink = Find(call);
  return sink != nullptr && sink->TakesParts(call);
}

bool CallRegistry::CheckRoom(CallId call) {
  CallAccount* const sink = FindAccount(call);
  return sink == nullptr || sink->CheckRoom(call);
}

void CallRegistry::SetUser(CallId call, std::string_view user) {
  if (CallAccount* const sink = FindAccount(call)) sink->SetUser(call, user);
}

void CallRegistry::SetHandlerBytes(CallId call, size_t size_bytes) {
  if (CallAccount* const sink = FindAccount(call)) sink->SetHandlerBytes(call, size_bytes);
}

void CallRegistry::BeginParts(CallId call, size_t message_bytes) {
  if (CallSink* sink = Find(call)) sink->BeginParts(call, message_bytes);
}

HttpSink* CallRegistry::FindHttp(CallId call) const { return SlotOf(call.connection).http; }

void CallRegistry::Respond(CallId call, HttpResponse response) {
  if (HttpSink* sink = FindHttp(call)) sink->Respond(call, std::move(response));
}

void CallRegistry::Subscribe(CallId call, HttpStreamEvents events) {
  if (HttpSink* sink = FindHttp(call)) sink->Subscribe(call, std::move(events));
}

void CallRegistry::BeginStream(CallId call, HttpResponse head) {
  if (HttpSink* sink = FindHttp(call)) sink->BeginStream(call, std::move(head));
}

WriteResult CallRegistry::WriteStream(CallId call, std::string_view bytes) {
  HttpSink* sink = FindHttp(call);
  return sink == nullptr ? WriteResult::kGone : sink->WriteStream(call, bytes);
}

void CallRegistry::EndStream(CallId call, std::string_view last) {
  if (HttpSink* sink = FindHttp(call)) sink->EndStream(call, last);
}

}  // namespace keel::net
