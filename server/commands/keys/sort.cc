// SORT: the elements of a list, set or sorted set in order, by their own value or by that of other keys.
#include <algorithm>
#include <cerrno>
#include <clocale>
#include <cmath>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <vector>

#include "server/acl/users.h"
#include "server/cluster/cluster_shell.h"
#include "server/cluster/routing/redirection.h"
#include "server/commands/edit.h"
#include "server/commands/pattern_slot.h"
#include "server/commands/sets/live_members.h"
#include "server/commands/table.h"
#include "server/execution/offload/offloads.h"
#include "server/execution/offload/other_keys.h"
#include "server/execution/offload/slice_scheduler.h"
#include "server/execution/trial.h"
#include "server/scripting/scripts.h"
#include "server/store/compressed_values.h"
#include "server/store/hash_object.h"
#include "server/store/list_object.h"
#include "server/store/set_object.h"
#include "server/store/sorted_set_object.h"
#include "server/values/limits.h"

namespace tessera {
namespace {

using store::EntryRef;
using store::IntScratch;

struct Request {
  std::optional<std::string> by;
  std::vector<std::string> get;
  std::string target;
  bool store = false, descending = false, alpha = false;
  bool as_it_is = false;  // a BY without an asterisk, whatever the others say
  bool has_patterns = false;  // a GET, or a BY with an asterisk
  int64_t offset = 0, count = -1;
  bool is_in_script = false, propagates_result = false;
  RunWithOtherKeys* other_keys = nullptr;  // on a worker, if a pattern names keys
};

struct Element {
  std::string text;
  std::optional<std::string> weight;  // with BY and ALPHA
  double score = 0;                   // without ALPHA
  bool number = false;                // the text is an integer, and the score its value
};

enum class MayStore : uint8_t { kNo, kYes };

// The patterns of BY and GET name keys that only the elements tell.
bool MayReadEveryKey(CommandContext& ctx) {
  return ctx.services.users.MayReadEveryKey(*ctx.session.user, ctx.row, ctx.argv, ctx.session.db);
}

// A node of a cluster has only some of them. proxy-port can copy them.
bool HasEveryKey(CommandContext& ctx) { return !ctx.services.keyspace.cluster() || ctx.trial != nullptr; }

bool HasKeysOf(CommandContext& ctx, std::string_view pattern) {
  return HasEveryKey(ctx) || pattern == "#" ||
         SlotOfPattern(ctx.services.keyspace, pattern) == ctx.services.keyspace.SlotOf(ctx.argv[1]);
}

// While a slot migrates key by key, a key that is missing here may be on the other node.
bool RefuseIfKeysAreSplit(CommandContext& ctx, const Request& request) {
  if (HasEveryKey(ctx) || ctx.services.cluster == nullptr || IsReplay(ctx.session)) return false;
  const auto names_keys = [](std::string_view pattern) { return pattern.find('*') != std::string_view::npos; };
  if ((!request.by || request.as_it_is) && std::ranges::none_of(request.get, names_keys)) return false;
  const cluster::Core& core = ctx.services.cluster->core();
  const cluster::Slot slot = ctx.services.keyspace.SlotOf(ctx.argv[1]);
  if (core.MigratingTo(slot) == nullptr && core.ImportingFrom(slot) == nullptr) return false;
  ctx.reply.Error(ReplyFor(core, {Route::Kind::kKeysAreSplit}, ctx.session).text());
  return true;
}

bool ReadRequest(CommandContext& ctx, MayStore may_store, Request& request) {
  protocol::ArgReader args(ctx.argv, 2);
  while (args.HasNext()) {
    if (args.Check("ASC")) {
      request.descending = false;
    } else if (args.Check("DESC")) {
      request.descending = true;
    } else if (args.Check("ALPHA")) {
      request.alpha = true;
    } else if (args.Check("LIMIT", 2)) {
      request.offset = args.NextInt<int64_t>();
      request.count = args.NextInt<int64_t>();
    } else if (may_store == MayStore::kYes && args.Check("STORE", 1)) {
      request.store = true;
      request.target = args.Next();
    } else if (args.Check("BY", 1)) {
      request.by = args.Next();
      request.has_patterns |= request.by->find('*') != std::string_view::npos;
      request.as_it_is |= request.by->find('*') == std::string_view::npos;
      if (!HasKeysOf(ctx, *request.by) && request.by->find('*') != std::string_view::npos)
        args.Fail("ERR BY option of SORT denied in Cluster mode.");
      if (request.by->find('*') != std::string_view::npos && !MayReadEveryKey(ctx))
        args.Fail("ERR BY option of SORT denied due to insufficient ACL permissions.");
    } else if (args.Check("GET", 1)) {
      request.get.emplace_back(args.Next());
      request.has_patterns = true;
      if (!HasKeysOf(ctx, request.get.back())) args.Fail("ERR GET option of SORT denied in Cluster mode.");
      if (!MayReadEveryKey(ctx)) args.Fail("ERR GET option of SORT denied due to insufficient ACL permissions.");
    } else {
      args.SyntaxError();
    }
  }
  if (!args.ok()) ctx.reply.Error(args.error());
  return args.ok();
}

// `count` elements from the one at `first` on, in the value's own order.
std::vector<Element> ElementsOf(CommandContext& ctx, const store::Object* source, uint64_t first, uint64_t count) {
  std::vector<Element> elements;
  if (count == 0) return elements;
  IntScratch scratch;
  elements.reserve(count);
  const auto take = [&](const store::Unpacked& value) {
    KeepAliveAt(ctx, elements.size());
    elements.push_back(
        {.text = std::string(value.Text(scratch)), .score = value.AsDouble(), .number = value.is_integer()});
  };
  if (source->type() == store::Type::kSet) {
    store::Set::Walk walk(*static_cast<const store::Set*>(source));
    for (; first > 0; --first) walk.Next();
    for (; elements.size() < count; walk.Next()) take(walk.value());
  } else if (source->type() == store::Type::kList) {
    for (store::List::Reader at(*static_cast<const store::List*>(source), first); elements.size() < count; at.Next())
      take(store::Unpack(at.element()));
  } else {
    const auto* sorted = static_cast<const store::SortedSet*>(source);
    for (auto at = sorted->elements().At(first); elements.size() < count; at.Next())
      take(store::SortedSet::MemberOf(at.element()));
  }
  return elements;
}

// The value that a pattern names for an element: "#" is the element itself, "a*b" the string under the key with the
// element in place of the asterisk, "a*b->f" a field of the hash there. Sets `error` if the disk cannot deliver it.
std::optional<std::string> LookUp(CommandContext& ctx, const Request& request, std::string_view pattern,
                                  std::string_view element, std::string_view& error) {
  if (pattern == "#") return std::string(element);
  const size_t star = pattern.find('*');
  if (star == std::string_view::npos) return std::nullopt;
  std::string_view field;
  const size_t arrow = pattern.find("->", star + 1);
  if (arrow != std::string_view::npos && arrow + 2 < pattern.size()) {
    field = pattern.substr(arrow + 2);
    pattern = pattern.substr(0, arrow);
  }
  std::string key(pattern.substr(0, star));
  key.append(element).append(pattern.substr(star + 1));
  if (ctx.trial != nullptr) ctx.trial->OnOtherKey(ctx.session.db, key);
  RunWithOtherKeys* const other_keys = request.other_keys;
  store::Keyspace& keyspace = other_keys != nullptr ? other_keys->keyspace() : ctx.keyspace;
  const store::ExpansionScope scope(keyspace);
  const EntryRef entry = other_keys != nullptr ? other_keys->Find(key) : ctx.Find(key);
  if (other_keys != nullptr && !entry) ctx.Notify('m', "keymiss", key);
  if (error.empty()) error = store::ReadFromDisk(entry);
  if (!entry || !error.empty()) return std::nullopt;
  IntScratch scratch;
  if (field.empty()) {
    if (entry.type() != store::Type::kString) return std::nullopt;
    return std::string(entry.AsString(scratch));
  }
  if (entry.type() != store::Type::kHash) return std::nullopt;
  const store::Hash& hash = *ValueOf<store::Hash>(entry);
  const auto found = hash.Find(field);
  if (!found.valid()) return std::nullopt;
  const int64_t expiry_ms = hash.ExpiryOf(field);
  if (expiry_ms != store::kNoExpiry && expiry_ms < ctx.now.unix_ms && !IsReplay(ctx.session)) {
    // Replicas that replay a SORT with STORE must have heard of it.
    (void)(other_keys != nullptr ? other_keys->db() : ctx.db()).ExpireElements(key, 0, {&field, 1});
    keyspace.EndCommand();  // a full server compresses the hash again
    return std::nullopt;
  }
  return std::string(store::Hash::ValueOf(found.element()).Text(scratch));
}

// Calls `visit` for each element. With `looks_up`, it may call LookUp.
void ForEachElement(CommandContext& ctx, const Request& request, bool looks_up, auto& elements, const auto& visit) {
  if (looks_up && request.other_keys != nullptr)
    return request.other_keys->ForEachOnLoop(elements.size(), [&](size_t i) { visit(elements[i]); });
  for (size_t i = 0; i < elements.size(); KeepAliveAt(ctx, i++)) visit(elements[i]);
}

// False when an element's weight is no number; all are looked up nevertheless.
bool Weigh(CommandContext& ctx, const Request& request, std::vector<Element>& elements, std::string_view& error) {
  if (request.alpha && !request.by) return true;
  bool numbers = true;
  ForEachElement(ctx, request, request.by.has_value(), elements, [&](Element& element) {
    if (request.by) {
      element.weight = LookUp(ctx, request, *request.by, element.text, error);
      element.score = 0;
    }
    if (request.alpha || (request.by ? !element.weight : element.number)) return;
    const std::string& text = request.by ? *element.weight : element.text;
    // As strtod: an empty text is 0; what a double cannot hold exactly enough is refused.
    char* end;
    errno = 0;
    element.score = std::strtod(text.c_str(), &end);
    if (*end != '\0' || errno == ERANGE || std::isnan(element.score)) numbers = false;
  });
  return numbers;
}

// How people order texts (locale-collate); null: by bytes. So are results that are stored, for replicas may live
// elsewhere.
struct FreeLocale {
  void operator()(locale_t locale) const { freelocale(locale); }
};
using Collation = std::unique_ptr<std::remove_pointer_t<locale_t>, FreeLocale>;

Collation CollationFor(const Request& request, const config::Config& config) {
  if (!request.alpha || request.store) return nullptr;
  // The C library reads the files of a locale again unless something holds it.
  static const Collation kOfEnvironment(newlocale(LC_COLLATE_MASK, "", nullptr));
  if (config.locale_collate.empty() && kOfEnvironment != nullptr) return Collation(duplocale(kOfEnvironment.get()));
  return Collation(newlocale(LC_COLLATE_MASK, config.locale_collate.c_str(), nullptr));
}

int Compare(const std::string& a, const std::string& b, const Collation& collation) {
  const int order = collation != nullptr ? strcoll_l(a.c_str(), b.c_str(), collation.get()) : 0;
  return order != 0 ? order : a.compare(b);
}

// Only the first `wanted` are left afterwards.
void Order(const Request& request, const Collation& collation, std::vector<Element>& elements, size_t wanted) {
  const auto compare = [&](const Element& a, const Element& b) {
    if (!request.alpha) {
      if (a.score != b.score) return a.score < b.score ? -1 : 1;
      return a.text.compare(b.text);
    }
    if (!request.by) return Compare(a.text, b.text, collation);
    if (!a.weight || !b.weight) return a.weight ? 1 : b.weight ? -1 : 0;
    return Compare(*a.weight, *b.weight, collation);
  };
  const auto before = [&](const Element* a, const Element* b) {
    return request.descending ? compare(*b, *a) < 0 : compare(*a, *b) < 0;
  };
  // Moving an element costs more than comparing it.
  std::vector<Element*> order;
  order.reserve(elements.size());
  for (Element& element : elements) order.push_back(&element);
  // By their own text and value only elements that look alike are equal.
  if ((!request.by || !request.alpha) && wanted < order.size() / 2) {
    std::partial_sort(order.begin(), order.begin() + static_cast<ptrdiff_t>(wanted), order.end(), before);
  } else {
    std::stable_sort(order.begin(), order.end(), before);
  }
  std::vector<Element> sorted;
  sorted.reserve(wanted);
  for (Element* element : std::span(order).first(wanted)) sorted.push_back(std::move(*element));
  elements = std::move(sorted);
}

void PropagateElements(CommandContext& ctx, std::string_view key, const store::List& list) {
  constexpr size_t kBatchElements = 1024, kBatchBytes = 1 << 20;
  IntScratch scratch;
  store::List::Reader at(list, 0);
  for (uint64_t left = list.size(); left > 0;) {
    std::vector<std::string> command = {"RPUSH", std::string(key)};
    for (size_t bytes = 0; left > 0 && command.size() < kBatchElements && bytes < kBatchBytes; --left, at.Next())
      bytes += command.emplace_back(store::Unpack(at.element()).Text(scratch)).size();
    ctx.PropagateIn(ctx.session.db, std::vector<std::string_view>(command.begin(), command.end()));
  }
}

uint64_t WorkOfSort(const Request& request, const store::Object& source) {
  const uint64_t wanted = WorkOf(source, static_cast<uint64_t>(request.count));
  const bool sorts = !request.as_it_is || source.type() == store::Type::kSet;
  const uint64_t read = sorts ? WorkOf(source) : wanted;
  // A first page takes about one comparison for each of the other elements.
  const uint64_t ordered = request.by || request.offset > 0 ? read : wanted;
  const uint64_t looked_up = (request.by ? read : 0) + request.get.size() * wanted;
  return kHeavyWork * (read + ordered + 2 * looked_up);
}

void SortEntry(CommandContext& ctx, Request& request, EntryRef entry) {
  LiveSets live;
  const bool is_set = entry && entry.type() == store::Type::kSet;
  const store::Object* source = is_set ? live.Of(ctx, ctx.argv[1], entry) : ValueOf<store::Object>(entry);
  bool as_it_is = request.as_it_is;
  if (as_it_is && is_set && (request.store || request.is_in_script)) {
    // What is stored, or given to a script, must not depend on the order in which this server happens to keep a set.
    as_it_is = false;
    request.alpha = true;
    request.by.reset();
  }
  const auto size = source != nullptr ? static_cast<int64_t>(source->size()) : 0;
  const int64_t first = std::clamp<int64_t>(request.offset, 0, size);
  const int64_t wanted = request.count < 0 ? size - first : std::min(request.count, size - first);
  std::vector<Element> elements;
  std::span<const Element> chosen;
  std::string_view error;
  if (as_it_is) {
    const bool backwards = request.descending && !is_set;
    elements = ElementsOf(ctx, source, backwards ? size - first - wanted : first, wanted);
    if (backwards) std::reverse(elements.begin(), elements.end());
    chosen = elements;
  } else {
    elements = ElementsOf(ctx, source, 0, size);
    const bool is_long = source != nullptr && IsLong(ctx, WorkOfSort(request, *source));
    const bool is_large_set = source != nullptr && source->encoding() == "hashtable";  // Weigh may free the source
    if (!Weigh(ctx, request, elements, error))
      return ctx.reply.Error("ERR One or more scores can't be converted into double");
    if (!error.empty()) return ctx.reply.Error(error);
    if (IsAbandoned(ctx)) return;
    const Collation collation = CollationFor(request, ctx.config);
    const auto order = [&] {
      // Elements of like weight stay as they came: in a large set, in an order that only this server has.
      if (request.store && request.by && request.alpha && is_large_set)
        std::sort(elements.begin(), elements.end(), [](const auto& a, const auto& b) { return a.text < b.text; });
      Order(request, collation, elements, static_cast<size_t>(first + wanted));
    };
    is_long ? ctx.services.scheduler.RunAside(order) : order();
    chosen = std::span(elements).subspan(first, wanted);
  }
  const size_t per_element = request.get.empty() ? 1 : request.get.size();
  const auto told = static_cast<int64_t>(chosen.size() * per_element);

  if (!request.store) {
    ctx.reply.Array(told);
    ForEachElement(ctx, request, !request.get.empty(), chosen, [&](const Element& element) {
      if (request.get.empty()) ctx.reply.Bulk(element.text);
      for (std::string_view pattern : request.get) {
        const auto value = LookUp(ctx, request, pattern, element.text, error);
        if (!error.empty())
          ctx.reply.Error(std::exchange(error, {}));
        else
          value ? ctx.reply.Bulk(*value) : ctx.reply.Null();
      }
    });
    return;
  }
  const bool propagates_deletion = request.propagates_result && ctx.db().Peek(request.target);
  if (chosen.empty()) {
    EraseTarget(ctx, request.target);
    if (request.propagates_result) ctx.PropagateNothing();
    if (propagates_deletion) ctx.Propagate({"DEL", request.target});
    return ctx.reply.Integer(0);
  }
  auto list = std::make_unique<store::List>(ctx.keyspace.object_seed());
  list->EnableCompression(ListLimitsOf(ctx.config));
  ForEachElement(ctx, request, !request.get.empty(), chosen, [&](const Element& element) {
    if (request.get.empty()) list->Push(store::List::Side::kTail, element.text);
    for (std::string_view pattern : request.get) {
      const std::string value = LookUp(ctx, request, pattern, element.text, error).value_or("");
      if (value.size() > store::kPackedStringBytesMax) error = "ERR Elements of more than 2 GiB cannot be stored";
      if (error.empty()) list->Push(store::List::Side::kTail, value);
    }
  });
  if (!error.empty()) return ctx.reply.Error(error);
  list->ChooseEncoding(ListLimitsOf(ctx.config));
  const store::List& stored = *list;
  if (!ctx.db().SetObject(request.target, std::move(list), store::Expiry::None())) return ctx.reply.Error(kOutOfMemory);
  if (propagates_deletion) ctx.Propagate({"DEL", request.target});
  if (request.propagates_result) PropagateElements(ctx, request.target, stored);
  ctx.CountAs(static_cast<size_t>(told));
  ctx.Notify('l', "sortstore", request.target);
  ctx.reply.Integer(told);
}

std::vector<RunWithOtherKeys::Names> NamesOfPatterns(const Request& request) {
  std::vector<RunWithOtherKeys::Names> names;
  const auto add = [&names](const std::string& pattern) {
    if (const auto keys = KeyPattern::Of(0, pattern))
      names.push_back({std::string(keys->prefix), std::string(keys->suffix)});
  };
  if (request.by) add(*request.by);
  std::ranges::for_each(request.get, add);
  return names;
}

// Returns false if the command must look its keys up while all clients wait.
bool OffloadSort(CommandContext& ctx, Request request, uint64_t work) {
  const std::vector<RunWithOtherKeys::Names> names = NamesOfPatterns(request);
  if (!names.empty() && !Offloads::MayPostpone(ctx)) return false;
  const auto sort = [request, looks_up = !names.empty()](CommandContext& worker, RunWithOtherKeys& run) mutable {
    if (looks_up) request.other_keys = &run;
    SortEntry(worker, request, worker.db().Peek(worker.argv[1]));
  };
  ctx.services.offloads.Run(ctx, work,
                            [&](Argv argv) { return std::make_unique<RunWithOtherKeys>(ctx, argv, names, sort); });
  return true;
}

void SortInto(CommandContext& ctx, MayStore may_store) {
  Request request;
  if (!ReadRequest(ctx, may_store, request) || RefuseIfKeysAreSplit(ctx, request)) return;
  EntryRef entry = ctx.Find(ctx.argv[1]);
  if (entry && entry.type() != store::Type::kList && entry.type() != store::Type::kSet &&
      entry.type() != store::Type::kZset)
    return ctx.reply.Error(kWrongType);
  if (entry && entry.type() == store::Type::kZset) {
    // A small one becomes a large one, as OBJECT ENCODING tells in Redis too.
    Edit<store::SortedSet> set(ctx, ctx.argv[1], entry);
    set->BecomeLarge();
    (void)set.Commit(false);
    entry = ctx.db().Peek(ctx.argv[1]);
  }
  entry = DeleteDueMembers(ctx, ctx.argv[1], entry);
  request.is_in_script = ctx.services.scripts.running().active();
  // In a cluster, Redis 7 refuses patterns even from its primary, so the result is propagated.
  request.propagates_result = request.has_patterns && !HasEveryKey(ctx);
  const uint64_t work = entry ? WorkOfSort(request, *entry.object()) : 0;
  if (!entry || !IsLong(ctx, work) || !OffloadSort(ctx, request, work)) SortEntry(ctx, request, entry);
}

void Sort(CommandContext& ctx) { SortInto(ctx, MayStore::kYes); }
void SortRo(CommandContext& ctx) { SortInto(ctx, MayStore::kNo); }

// ---- rows

// The last STORE counts; the words of other options are not mistaken for it.
bool FindSortKeys(Argv argv, std::vector<KeyPosition>& keys) {
  int at = 0;
  for (size_t i = 2; i < argv.size(); ++i) {
    if (protocol::EqualsIgnoreCase(argv[i], "LIMIT")) {
      i += 2;
    } else if (protocol::EqualsIgnoreCase(argv[i], "BY") || protocol::EqualsIgnoreCase(argv[i], "GET")) {
      i += 1;
    } else if (protocol::EqualsIgnoreCase(argv[i], "STORE") && i + 1 < argv.size()) {
      at = static_cast<int>(++i);
    }
  }
  keys.push_back({1, kKeyRO | kKeyAccess});
  if (at != 0) keys.push_back({at, kKeyOW | kKeyUpdate});
  return true;
}

constexpr KeySpec kSorted = {.flags = kKeyRO | kKeyAccess, .index = 1};
constexpr KeySpec kNamedByElements = {.flags = kKeyRO | kKeyAccess,
                                      .begin = KeySpec::Begin::kUnknown,
                                      .find = KeySpec::Find::kUnknown,
                                      .notes = "The patterns of BY and GET derive key names from the sorted elements."};
constexpr KeySpec kTarget = {.flags = kKeyOW | kKeyUpdate,
                             .begin = KeySpec::Begin::kUnknown,
                             .find = KeySpec::Find::kUnknown,
                             .notes = "STORE may appear anywhere among the options."};
constexpr KeySpec kSortKeys[] = {kSorted, kNamedByElements, kTarget};
constexpr KeySpec kSortRoKeys[] = {kSorted, kNamedByElements};

constexpr ArgSpec kOffsetAndCount[] = {{.name = "offset", .type = ArgType::kInteger},
                                       {.name = "count", .type = ArgType::kInteger}};
constexpr ArgSpec kOrders[] = {{.name = "asc", .type = ArgType::kPureToken, .token = "ASC"},
                               {.name = "desc", .type = ArgType::kPureToken, .token = "DESC"}};
constexpr ArgSpec kKeyArg = {.name = "key", .type = ArgType::kKey, .key_spec = 0};
constexpr ArgSpec kByArg = {.name = "by-pattern",
                            .type = ArgType::kPattern,
                            .flags = kOptional,
                            .token = "BY",
                            .key_spec = 1,
                            .display = "pattern"};
constexpr ArgSpec kLimitArg = {
    .name = "limit", .type = ArgType::kBlock, .flags = kOptional, .token = "LIMIT", .children = kOffsetAndCount};
constexpr ArgSpec kGetArg = {.name = "get-pattern",
                             .type = ArgType::kPattern,
                             .flags = kOptional | kMultiple | kMultipleToken,
                             .token = "GET",
                             .key_spec = 1,
                             .display = "pattern"};
constexpr ArgSpec kOrderArg = {.name = "order", .type = ArgType::kOneOf, .flags = kOptional, .children = kOrders};
constexpr ArgSpec kAlphaArg = {.name = "sorting", .type = ArgType::kPureToken, .flags = kOptional, .token = "ALPHA"};
constexpr ArgSpec kSortArgs[] = {
    kKeyArg,
    kByArg,
    kLimitArg,
    kGetArg,
    kOrderArg,
    kAlphaArg,
    {.name = "destination", .type = ArgType::kKey, .flags = kOptional, .token = "STORE", .key_spec = 2}};
constexpr ArgSpec kSortRoArgs[] = {kKeyArg, kByArg, kLimitArg, kGetArg, kOrderArg, kAlphaArg};
constexpr std::string_view kSortComplexity = "O(N*log(N)) for N elements, O(N) without sorting.";

constexpr CommandRow kSortTable[] = {
    {.name = "sort",
     .arity = -2,
     .flags = kWrite | kDenyOom | kMovableKeys | kShowsAnyKey,
     .acl = kAclSet | kAclSortedSet | kAclList | kAclDangerous,
     .handler = Sort,
     .keys = kSortKeys,
     .find_keys = FindSortKeys,
     .group = Group::kGeneric,
     .since = "1.0.0",
     .complexity = kSortComplexity,
     .summary = "Returns the elements of a list, set or sorted set in order, or stores them as a list.",
     .args = kSortArgs,
     .across = {.needs = Needs::kSortPatterns}},
    {.name = "sort_ro",
     .arity = -2,
     .flags = kReadOnly | kMovableKeys | kShowsAnyKey,
     .acl = kAclSet | kAclSortedSet | kAclList | kAclDangerous,
     .handler = SortRo,
     .keys = kSortRoKeys,
     .group = Group::kGeneric,
     .since = "7.0.0",
     .complexity = kSortComplexity,
     .summary = "Returns the elements of a list, set or sorted set in order.",
     .args = kSortRoArgs,
     .across = {.needs = Needs::kSortPatterns}},
};

}  // namespace

std::span<const CommandRow> SortCommands() { return kSortTable; }

}  // namespace tessera
