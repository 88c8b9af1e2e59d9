// The commands that create, change and drop indexes and aliases. They change the cluster's shared
// texts (protocol/table/index_texts.h), from which every shard's Catalog follows.
//
// The commands whose names end in IFX or IFNX are those that a master sends to its replicas. They
// succeed if there is nothing to do. Source: RediSearch 2.10.
#include <algorithm>
#include <utility>

#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/routing/shared_definitions.h"
#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/table/index_texts.h"
#include "quorate/search/shard_search.h"
#include "quorate/session/key_removal.h"

#include "search/base/argument_reader.h"
#include "search/command_lists.h"
#include "search/shard/catalog.h"

namespace quorate::redis::search {
namespace {

// The limits of docs/reference/limits.md.
constexpr size_t kDefinitionsMax = 1024, kDefinitionBytesMax = 64 << 10;
static_assert(kDefinitionNameBytesMax + kAliasTextPrefix.size() <= cluster::kTextNameBytesMax);

using TextChanges = cluster::SharedTexts;  // An empty text is a deletion.

bool is_idempotent_form(const CommandContext& context) {
  return context.spec.code == CommandCode::ft_idempotent_form;
}

std::string text_name(std::string_view prefix, std::string_view name) {
  return std::string(prefix) + std::string(name);
}

// An index takes its synonyms with it.
TextChanges with_dropped_synonyms(const TextChanges& changes, const cluster::SharedTexts& texts) {
  TextChanges all = changes;
  for (const auto& [name, text] : changes) {
    if (!text.empty() || !name.starts_with(kIndexTextPrefix)) continue;
    const std::string prefix = synonym_texts_of(name.substr(kIndexTextPrefix.size()));
    for (auto at = texts.lower_bound(prefix); at != texts.end() && at->first.starts_with(prefix);
         ++at) {
      all.emplace(at->first, "");
    }
  }
  return all;
}

// An empty result of `change` means that the name is taken, and the reply is then `taken_error`.
void commit_everywhere(ShardEnv& env, TextChange change, Finish finish,
                       const char* taken_error = nullptr) {
  auto changed = [taken_error,
                  finish = std::move(finish)](const runtime::Result<TextChanges>& made) mutable {
    finish([&](ReplyWriter& reply) {
      if (!made) return reply.error(error_reply_of(made.error()));
      if (taken_error != nullptr && made->empty()) return reply.error(taken_error);
      reply.ok();
    });
  };
  commit_texts(env, cluster::TextKind::search_index, std::move(change), std::move(changed));
}

void change_everywhere(ShardEnv& env, TextChanges changes, Finish finish) {
  commit_everywhere(env, std::bind_front(with_dropped_synonyms, std::move(changes)),
                    std::move(finish));
}

std::string text_in(const cluster::SharedTexts& texts, const std::string& name) {
  const auto found = texts.find(name);
  return found == texts.end() ? std::string() : found->second;
}

// `command` is the text that defines an index or an alias, and its first argument is the name.
void define(CommandContext& context, std::string_view prefix, Args command) {
  ShardEnv& env = context.env;
  if (command[1].size() > kDefinitionNameBytesMax) throw Refusal("ERR the name exceeds 190 bytes");
  std::string name = text_name(prefix, command[1]), text;
  append_command(text, command);
  if (text.size() > kDefinitionBytesMax)
    throw Refusal("ERR the definition of an index exceeds 64 KiB");
  const cluster::SharedTexts& known = *env.cluster().view().search_indexes();
  const auto is_counted = [](const auto& named) { return !is_word_list(named.first); };
  if (std::cmp_greater_equal(std::ranges::count_if(known, is_counted), kDefinitionsMax) &&
      !known.contains(name)) {
    throw Refusal("ERR there are 1024 indexes and aliases already");
  }
  // The command has checked the definitions that this node knows. Another client may commit first.
  const bool replaces_any =
      context.spec.code == CommandCode::ft_aliasupdate || is_idempotent_form(context);
  auto change = [name, text, replaces_any, checked = text_in(known, name)](
                    const cluster::SharedTexts& texts) -> runtime::Result<TextChanges> {
    const std::string current = text_in(texts, name);
    if (replaces_any || current == checked) return TextChanges{{name, text}};
    if (!checked.empty()) return runtime::fail("another client has changed the index meanwhile");
    return TextChanges();
  };
  commit_everywhere(env, std::move(change), context.defer(),
                    prefix == kAliasTextPrefix ? "Alias already exists" : "Index already exists");
}

// As in Redis, only a user who may read all keys of an index may change it or its aliases.
void check_access(const CommandContext& context, const Definition& definition) {
  if (context.restricted_as == 0) return;
  const auto user = search_of(context).users().find(context.restricted_as);
  for (const std::string& prefix : definition.prefixes) {
    const auto reads = [&](const AclSelector& each) {
      return each.databases().contains(0) && each.reads_keys_with(prefix);
    };
    if (user == nullptr || std::ranges::none_of(user->selectors(), reads))
      throw Refusal("NOPERM User does not have the required permissions to change the index");
  }
}

void ft_create_command(CommandContext& context) {
  if (context.db != context.env.databases().stored(0))
    throw Refusal("Cannot create index on db != 0");
  if (search_of(context).catalog().indexes().contains(context.args[1])) {
    if (!is_idempotent_form(context)) throw Refusal("Index already exists");
    return context.reply.ok();
  }
  Definition::parse(context.args.subspan(1));  // It throws if the definition is invalid.
  std::vector<std::string_view> command(context.args.begin(), context.args.end());
  command[0] = kCreateIndex;
  define(context, kIndexTextPrefix, command);
}

// The schema ends the definition, so new fields are appended to it.
void ft_alter_command(CommandContext& context) {
  const Definition& definition = existing_index(context, context.args[1], "Unknown index name");
  ArgumentReader in(context.args.subspan(2));
  in.skip("SKIPINITIALSCAN");
  if (!in.skip("SCHEMA")) throw Refusal("ALTER must be followed by SCHEMA");
  if (!in.skip("ADD")) throw Refusal("Unknown action passed to ALTER SCHEMA");
  const Args fields = in.rest();
  if (fields.size() < 2) throw Refusal("No fields provided");
  const std::string_view first = fields[fields.size() > 2 && same_name(fields[1], "AS") ? 2 : 0];
  if (is_idempotent_form(context) && definition.find(first)) return context.reply.ok();
  const std::vector<std::string> words =
      words_of_index_text(context.env.cluster().view().search_indexes()->at(
          text_name(kIndexTextPrefix, definition.name)));
  std::vector<std::string_view> command(words.begin(), words.end());
  command.insert(command.end(), fields.begin(), fields.end());
  Definition::parse(Args(command).subspan(1));  // It throws if a new field is invalid.
  define(context, kIndexTextPrefix, command);
}

// Each page begins with the first document, because the earlier ones have been removed.
KeyListing documents_of(const std::string& index, uint64_t restricted_as) {
  constexpr uint64_t kKeysPerPage = 50'000;
  const auto read_header = [](ReplyReader& page, std::vector<std::string>& request) {
    page.number('*');
    if (page.number(':') <= kKeysPerPage) request.clear();
  };
  return {
      .request = {"FT.SEARCH", index, "*", "NOCONTENT", "LIMIT", "0", std::to_string(kKeysPerPage)},
      .read_header = read_header,
      .restricted_as = restricted_as};
}

void ft_dropindex_command(CommandContext& context) {
  ShardSearch& search = search_of(context);
  ShardEnv& env = context.env;
  if (is_idempotent_form(context) && search.catalog().find(context.args[1]) == nullptr) {
    return context.reply.ok();
  }
  const std::string name = existing_index(context, context.args[1], "Unknown Index name").name;
  ArgumentReader in(context.args.subspan(2));
  const bool keeps = in.skip_any({"KEEPDOCS", "_FORCEKEEPDOCS"});
  const bool removes = (in.skip("DD") || context.spec.code == CommandCode::ft_drop) && !keeps;
  in.skip("");  // Older clients send an empty argument for no option.
  if (!in.at_end()) in.fail_unknown();
  TextChanges changes{{text_name(kIndexTextPrefix, name), ""}};
  for (const auto& [alias, index] : search.catalog().aliases()) {
    if (index == name) changes.emplace(text_name(kAliasTextPrefix, alias), "");
  }
  // A master sends the removals of the keys as commands of their own.
  if (!removes || is_idempotent_form(context))
    return change_everywhere(env, std::move(changes), context.defer());
  if (context.transaction != nullptr)
    throw Refusal("ERR documents cannot be deleted with their index in a transaction");
  remove_listed_keys(env, search.sessions(), search.users(),
                     documents_of(name, context.restricted_as),
                     [&env, changes, finish = context.defer()](const auto& removed) mutable {
                       if (removed)
                         return change_everywhere(env, std::move(changes), std::move(finish));
                       finish([&](ReplyWriter& reply) { reply.error(removed.error()); });
                     });
}

void ft_alias_command(CommandContext& context) {
  const Catalog& catalog = search_of(context).catalog();
  const std::string_view alias = context.args[1];
  if (!catalog.indexes().contains(context.args[2]))
    throw Refusal("Unknown index name (or name is an alias itself)");
  if (catalog.indexes().contains(alias))
    throw Refusal("Alias conflicts with an existing index name");
  if (context.spec.code != CommandCode::ft_aliasupdate && catalog.aliases().contains(alias)) {
    if (!is_idempotent_form(context)) throw Refusal("Alias already exists");
    return context.reply.ok();
  }
  for (const std::string_view name : {alias, context.args[2]}) {
    if (const auto live = catalog.find(name)) check_access(context, *live->definition());
  }
  define(context, kAliasTextPrefix, std::array{kSetAlias, alias, context.args[2]});
}

void ft_aliasdel_command(CommandContext& context) {
  const Catalog& catalog = search_of(context).catalog();
  if (catalog.aliases().contains(context.args[1])) {
    if (const auto live = catalog.find(context.args[1])) check_access(context, *live->definition());
    return change_everywhere(context.env, {{text_name(kAliasTextPrefix, context.args[1]), ""}},
                             context.defer());
  }
  if (!is_idempotent_form(context)) throw Refusal("Alias does not exist");
  context.reply.ok();
}

// ---- the table's entries

constexpr std::string_view kCreateSyntax =
    "index ON=type<HASH|JSON>? PREFIX=prefixes(count:integer prefix*)? FILTER=filter? "
    "LANGUAGE=language? SCORE=score:double? SCORE_FIELD=score_field? "
    "STOPWORDS=stopwords(count:integer word?*)? SCHEMA field*";
constexpr std::string_view kAlterSyntax = "index SKIPINITIALSCAN? SCHEMA ADD field*";
constexpr std::string_view kOfAllKeys = "O(K) for K keys, in the background.";
constexpr std::string_view kForReplicas =
    "Acts as the idempotent form of a command, which a master sends to its replicas.";

constexpr CommandSpec changing(std::string_view name, int32_t arity, CommandHandler run,
                               std::string_view syntax, std::string_view summary, Bits flags = 0) {
  return {name,   arity,   kWrites | flags, {},      run,
          syntax, "2.0.0", kOfAllKeys,      summary, kOverAllSlots};
}

constexpr CommandSpec dropping(std::string_view name, std::string_view syntax,
                               std::string_view summary, Bits flags = 0) {
  CommandSpec spec = changing(name, -2, handler<ft_dropindex_command>, syntax, summary, flags);
  spec.categories = acl_category::kSearch | acl_category::kDangerous;
  return spec;
}

using command_flag::kNoScript;

constexpr CommandSpec kIndexCommands[] = {
    changing("ft.create", -5, handler<ft_create_command>, kCreateSyntax,
             "Defines a search index over hashes or JSON documents.", command_flag::kDenyOom),
    changing("ft._createifnx", -5, handler<ft_create_command>, kCreateSyntax, kForReplicas,
             command_flag::kDenyOom),
    changing("ft.alter", -5, handler<ft_alter_command>, kAlterSyntax,
             "Extends an index's schema with more fields.", command_flag::kDenyOom),
    changing("ft._alterifnx", -5, handler<ft_alter_command>, kAlterSyntax, kForReplicas,
             command_flag::kDenyOom),
    dropping("ft.dropindex", "index DD?", "Drops an index, and with DD its documents.", kNoScript),
    dropping("ft.drop", "index KEEPDOCS?", "Drops an index, and without KEEPDOCS its documents.",
             kNoScript),
    dropping("ft._dropindexifx", "index DD?", kForReplicas),
    dropping("ft._dropifx", "index KEEPDOCS?", kForReplicas),
    changing("ft.aliasadd", 3, handler<ft_alias_command>, "alias index",
             "Makes an index reachable under a second name."),
    changing("ft._aliasaddifnx", 3, handler<ft_alias_command>, "alias index", kForReplicas),
    changing("ft.aliasupdate", 3, handler<ft_alias_command>, "alias index",
             "Points an alias at an index, whether or not the alias exists."),
    changing("ft.aliasdel", 2, handler<ft_aliasdel_command>, "alias",
             "Drops an alias and keeps its index."),
    changing("ft._aliasdelifx", 2, handler<ft_aliasdel_command>, "alias", kForReplicas),
};

}  // namespace

const Definition& existing_index(CommandContext& context, std::string_view name,
                                 const char* error) {
  const auto live = search_of(context).catalog().find(name);
  if (live == nullptr) throw Refusal(error);
  check_access(context, *live->definition());
  return *live->definition();
}

ConstList<CommandSpec> index_commands() { return kIndexCommands; }

}  // namespace quorate::redis::search
