// The article service: publishes and edits articles, and serves them from a cache. It stores no
// history of its own: the earlier versions of an article are Keel's earlier revisions of its key.
//
//   article/texts/ID         an Article
//   article/list/TIME-ID     its entry in the list, without the text
#include "examples/shop/common/service.h"

namespace shop {
namespace {

const std::string kTexts = "article/texts/";
const std::string kList = "article/list/";
constexpr size_t kVersionsListedMax = 20;

struct Article {
  std::string id;
  std::string title;
  std::string text;
  std::string language;
  std::string author;
  int64_t version = 0;
  int64_t published_ms = 0;
  int64_t edited_ms = 0;
};
KEEL_JSON(Article, id, title, text, language, author, version, published_ms, edited_ms)

// `version` in the request is the version that the author has edited, or 0 for a new article.
Async<Json> PutArticle(const Request& request, Transaction& txn) {
  const auto stored = co_await txn.Get<Article>(kTexts + request.id, use_awaitable);
  const Article old = stored.value_or(Article{.published_ms = NowMs()});
  const Article article{.id = request.id,
                        .title = request.Text("title", 200),
                        .text = request.Text("text", 16'000),
                        .language = request.Text("language", 8),
                        .author = request.user.sub,
                        .version = request.Number("version", INT32_MAX) + 1,
                        .published_ms = old.published_ms,
                        .edited_ms = NowMs()};
  const bool is_repeated =
      article.version == old.version && article.title == old.title && article.text == old.text;
  if (is_repeated) co_return old;
  if (article.version != old.version + 1) {
    throw Error(409, "edited_meanwhile",
                "the article is at version " + std::to_string(old.version) + ": read it again");
  }
  txn.Put(kTexts + article.id, article);
  Json entry = article;
  entry.erase("text");
  txn.Put(kList + SortableTime(article.published_ms) + "-" + article.id, entry);
  co_return article;
}

Async<Json> ListArticles(const Request& request, Transaction& txn) {
  return ListNewestFirst(request, txn, kList);
}

Async<Json> GetArticle(const Request& request, Transaction& /*txn*/) {
  static const keel::Cache cache(Keel().WithPrefix(kTexts).WithTimeout(RequestTimeout()));
  const auto article = co_await cache.Get<Article>(request.id, use_awaitable);
  Metric("shop_cache_hits_total") = static_cast<double>(cache.hits());
  Metric("shop_cache_misses_total") = static_cast<double>(cache.misses());
  co_return Require(article, "article");
}

// Each version is the value of the key just before the revision that wrote the next one.
Async<Json> ListVersions(const Request& request, Transaction& /*txn*/) {
  Json versions = Json::array();
  keel::GetRequest read(keel::KeyRange::One(kTexts + request.id));
  while (versions.size() < kVersionsListedMax) {
    auto [result] = co_await Home(request.context).Get(read, as_tuple(use_awaitable));
    // Keel has compacted the older revisions.
    if (result.status().code() == keel::Code::kOutOfRange) break;
    const keel::GetResult found = OrThrow(std::move(result));
    if (found.kvs.empty()) break;
    versions.push_back(Json::parse(found.kvs[0].value));
    read.revision = found.kvs[0].mod_revision.Prev();
  }
  if (versions.empty()) throw Error(404, "not_found", "there is no such article");
  co_return Json{{"items", versions}};
}

}  // namespace
}  // namespace shop

int main(int argc, char** argv) {
  using namespace shop;
  Service service("article", argc, argv);
  service.Route("GET /api/articles", Access::kAnyone, ListArticles);
  service.Route("GET /api/articles/*", Access::kAnyone, GetArticle);
  service.Route("PUT /api/articles/*", Access::kClerk, PutArticle);
  service.Route("GET /api/articles/*/history", Access::kAnyone, ListVersions);
  service.Run();
}
