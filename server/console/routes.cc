#include "server/console/routes.h"

#include <string>
#include <utility>

namespace keel::console {

namespace {

// The page may load and call only this server, no other page may frame it, and no string can
// become HTML or script.
constexpr net::Metadata::Field kPageHeaders[] = {
    {"content-security-policy",
     "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
     "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
     "require-trusted-types-for 'script'; trusted-types 'none'"},
    {"x-frame-options", "DENY"},
    {"x-content-type-options", "nosniff"},
    {"cross-origin-resource-policy", "same-origin"},
    {"referrer-policy", "same-origin"},
    // After an upgrade, a browser must not mix old and new files.
    {"cache-control", "no-cache"},
};
// All links are relative, so that a proxy can serve a member below a path.
constexpr net::Metadata::Field kRedirectHeaders[] = {{"location", "../console"}};
constexpr net::Metadata::Field kRootRedirectHeaders[] = {{"location", "console"}};

std::string ContentTypeOf(std::string_view name) {
  if (name.ends_with(".html")) return "text/html; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
  return name.ends_with(".svg") ? "image/svg+xml" : "application/octet-stream";
}

void AddConstant(std::string path, net::HttpResponse response, net::HttpTable* table) {
  table->Add({"GET", std::move(path)},
             [response = std::move(response)](net::HttpCall call, const net::HttpRequest&) {
               call.Respond(response);
             });
}

}  // namespace

void AddFile(const File& file, net::HttpTable* table) {
  AddConstant(file.name == "index.html" ? "/console" : "/console/" + std::string(file.name),
              {.content_type = ContentTypeOf(file.name),
               .shared_body = Payload::Of(std::string(file.bytes)),
               .headers = kPageHeaders},
              table);
}

void AddRoutes(net::HttpTable* table) {
  for (const File& file : EmbeddedFiles()) AddFile(file, table);
  AddConstant("/console/", {.status = 302, .headers = kRedirectHeaders}, table);
  AddConstant("/", {.status = 302, .headers = kRootRedirectHeaders}, table);
}

void AddDisabledRoute(net::HttpTable* table) {
  AddConstant("/console",
              {.status = 404,
               .body = "the console is off: it needs --enable-console and --enable-grpc-gateway\n"},
              table);
}

}  // namespace keel::console
