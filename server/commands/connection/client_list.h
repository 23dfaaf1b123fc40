// CLIENT INFO, LIST and KILL. Their definitions are with those of the other subcommands in client.cc.
#pragma once

#include "server/execution/context.h"

namespace tessera {

void ClientInfo(CommandContext& ctx);
void ClientList(CommandContext& ctx);
void ClientKill(CommandContext& ctx);

inline constexpr ArgSpec kYesOrNo[] = {{.name = "yes", .type = ArgType::kPureToken, .token = "YES"},
                                       {.name = "no", .type = ArgType::kPureToken, .token = "NO"}};
inline constexpr ArgSpec kClientKillTypes[] = {
    {.name = "normal", .type = ArgType::kPureToken, .token = "NORMAL"},
    {.name = "master", .type = ArgType::kPureToken, .token = "MASTER", .since = "3.2.0"},
    {.name = "primary", .type = ArgType::kPureToken, .token = "PRIMARY", .since = "8.0.0"},
    {.name = "slave", .type = ArgType::kPureToken, .token = "SLAVE"},
    {.name = "replica", .type = ArgType::kPureToken, .token = "REPLICA", .since = "5.0.0"},
    {.name = "pubsub", .type = ArgType::kPureToken, .token = "PUBSUB"}};
inline constexpr ArgSpec kClientKillFilterNewFormatArgs[] = {
    {.name = "client-id", .type = ArgType::kInteger, .flags = kOptional | kMultiple, .token = "ID", .since = "2.8.12"},
    {.name = "client-type",
     .type = ArgType::kOneOf,
     .flags = kOptional,
     .token = "TYPE",
     .since = "2.8.12",
     .children = kClientKillTypes},
    {.name = "username", .flags = kOptional, .token = "USER"},
    {.name = "addr", .flags = kOptional, .token = "ADDR", .display = "ip:port"},
    {.name = "laddr", .flags = kOptional, .token = "LADDR", .since = "6.2.0", .display = "ip:port"},
    {.name = "skipme", .type = ArgType::kOneOf, .flags = kOptional, .token = "SKIPME", .children = kYesOrNo},
    {.name = "maxage", .type = ArgType::kInteger, .flags = kOptional, .token = "MAXAGE", .since = "7.4.0"},
    {.name = "name", .flags = kOptional, .token = "NAME", .since = "9.0.0"},
    {.name = "idle", .type = ArgType::kInteger, .flags = kOptional, .token = "IDLE", .since = "9.0.0"},
    {.name = "flags", .flags = kOptional, .token = "FLAGS", .since = "9.0.0"},
    {.name = "lib-name", .flags = kOptional, .token = "LIB-NAME", .since = "9.0.0"},
    {.name = "lib-ver", .flags = kOptional, .token = "LIB-VER", .since = "9.0.0"},
    {.name = "db", .type = ArgType::kInteger, .flags = kOptional, .token = "DB", .since = "9.0.0"},
    {.name = "capa", .flags = kOptional, .token = "CAPA", .since = "9.0.0"},
    {.name = "ip", .flags = kOptional, .token = "IP", .since = "9.0.0"},
    {.name = "not-client-id",
     .type = ArgType::kInteger,
     .flags = kOptional | kMultiple,
     .token = "NOT-ID",
     .since = "9.0.0"},
    {.name = "not-client-type",
     .type = ArgType::kOneOf,
     .flags = kOptional,
     .token = "NOT-TYPE",
     .since = "9.0.0",
     .children = kClientKillTypes},
    {.name = "not-username", .flags = kOptional, .token = "NOT-USER", .since = "9.0.0"},
    {.name = "not-addr", .flags = kOptional, .token = "NOT-ADDR", .since = "9.0.0", .display = "ip:port"},
    {.name = "not-laddr", .flags = kOptional, .token = "NOT-LADDR", .since = "9.0.0", .display = "ip:port"},
    {.name = "not-name", .flags = kOptional, .token = "NOT-NAME", .since = "9.0.0"},
    {.name = "not-flags", .flags = kOptional, .token = "NOT-FLAGS", .since = "9.0.0"},
    {.name = "not-lib-name", .flags = kOptional, .token = "NOT-LIB-NAME", .since = "9.0.0"},
    {.name = "not-lib-ver", .flags = kOptional, .token = "NOT-LIB-VER", .since = "9.0.0"},
    {.name = "not-db", .type = ArgType::kInteger, .flags = kOptional, .token = "NOT-DB", .since = "9.0.0"},
    {.name = "not-capa", .flags = kOptional, .token = "NOT-CAPA", .since = "9.0.0"},
    {.name = "not-ip", .flags = kOptional, .token = "NOT-IP", .since = "9.0.0"},
};
inline constexpr ArgSpec kClientKillFilterArgs[] = {
    {.name = "old-format", .display = "ip:port", .deprecated_since = "2.8.12"},
    {.name = "new-format", .type = ArgType::kOneOf, .flags = kMultiple, .children = kClientKillFilterNewFormatArgs}};
inline constexpr ArgSpec kClientKillArgs[] = {
    {.name = "filter", .type = ArgType::kOneOf, .children = kClientKillFilterArgs}};
inline constexpr HistoryEntry kClientKillHistory[] = {
    {"2.8.12", "Takes filters."},
    {"2.8.12", "Filter ID."},
    {"3.2.0", "Type master."},
    {"5.0.0", "Type replica; slave means the same."},
    {"6.2.0", "Filter LADDR."},
    {"7.4.0", "Filter MAXAGE."},
    {"9.0.0", "Filters NAME, IDLE, FLAGS, LIB-NAME, LIB-VER, DB, CAPA and IP; most negated with NOT-."}};
inline constexpr ArgSpec kClientListTypes[] = {{.name = "normal", .type = ArgType::kPureToken, .token = "NORMAL"},
                                               {.name = "master", .type = ArgType::kPureToken, .token = "MASTER"},
                                               {.name = "replica", .type = ArgType::kPureToken, .token = "REPLICA"},
                                               {.name = "pubsub", .type = ArgType::kPureToken, .token = "PUBSUB"}};
inline constexpr ArgSpec kClientListArgs[] = {
    {.name = "client-type",
     .type = ArgType::kOneOf,
     .flags = kOptional,
     .token = "TYPE",
     .since = "5.0.0",
     .children = kClientListTypes},
    {.name = "client-id", .type = ArgType::kInteger, .flags = kOptional | kMultiple, .token = "ID", .since = "6.2.0"},
    {.name = "username", .flags = kOptional, .token = "USER", .since = "8.1.0"},
    {.name = "addr", .flags = kOptional, .token = "ADDR", .since = "8.1.0", .display = "ip:port"},
    {.name = "laddr", .flags = kOptional, .token = "LADDR", .since = "8.1.0", .display = "ip:port"},
    {.name = "skipme",
     .type = ArgType::kOneOf,
     .flags = kOptional,
     .token = "SKIPME",
     .since = "8.1.0",
     .children = kYesOrNo},
    {.name = "maxage", .type = ArgType::kInteger, .flags = kOptional, .token = "MAXAGE", .since = "8.1.0"},
    {.name = "name", .flags = kOptional, .token = "NAME", .since = "9.0.0"},
    {.name = "idle", .type = ArgType::kInteger, .flags = kOptional, .token = "IDLE", .since = "9.0.0"},
    {.name = "flags", .flags = kOptional, .token = "FLAGS", .since = "9.0.0"},
    {.name = "lib-name", .flags = kOptional, .token = "LIB-NAME", .since = "9.0.0"},
    {.name = "lib-ver", .flags = kOptional, .token = "LIB-VER", .since = "9.0.0"},
    {.name = "db", .type = ArgType::kInteger, .flags = kOptional, .token = "DB", .since = "9.0.0"},
    {.name = "capa", .flags = kOptional, .token = "CAPA", .since = "9.0.0"},
    {.name = "ip", .flags = kOptional, .token = "IP", .since = "9.0.0"},
    {.name = "not-client-id",
     .type = ArgType::kInteger,
     .flags = kOptional | kMultiple,
     .token = "NOT-ID",
     .since = "9.0.0"},
    {.name = "not-client-type",
     .type = ArgType::kOneOf,
     .flags = kOptional,
     .token = "NOT-TYPE",
     .since = "9.0.0",
     .children = kClientListTypes},
    {.name = "not-username", .flags = kOptional, .token = "NOT-USER", .since = "9.0.0"},
    {.name = "not-addr", .flags = kOptional, .token = "NOT-ADDR", .since = "9.0.0", .display = "ip:port"},
    {.name = "not-laddr", .flags = kOptional, .token = "NOT-LADDR", .since = "9.0.0", .display = "ip:port"},
    {.name = "not-name", .flags = kOptional, .token = "NOT-NAME", .since = "9.0.0"},
    {.name = "not-flags", .flags = kOptional, .token = "NOT-FLAGS", .since = "9.0.0"},
    {.name = "not-lib-name", .flags = kOptional, .token = "NOT-LIB-NAME", .since = "9.0.0"},
    {.name = "not-lib-ver", .flags = kOptional, .token = "NOT-LIB-VER", .since = "9.0.0"},
    {.name = "not-db", .type = ArgType::kInteger, .flags = kOptional, .token = "NOT-DB", .since = "9.0.0"},
    {.name = "not-capa", .flags = kOptional, .token = "NOT-CAPA", .since = "9.0.0"},
    {.name = "not-ip", .flags = kOptional, .token = "NOT-IP", .since = "9.0.0"},
};
inline constexpr HistoryEntry kClientListHistory[] = {
    {"2.8.12", "Field ID."},
    {"5.0.0", "Filter TYPE."},
    {"6.0.0", "Field user."},
    {"6.2.0", "Fields argv-mem, tot-mem, laddr and redir; filter ID."},
    {"7.0.0", "Fields resp, multi-mem, rbs and rbp."},
    {"7.0.3", "Field ssub."},
    {"7.2.0", "Fields lib-name and lib-ver."},
    {"8.1.0", "Filters USER, ADDR, LADDR, SKIPME and MAXAGE."},
    {"9.0.0", "Filters NAME, IDLE, FLAGS, LIB-NAME, LIB-VER, DB, CAPA and IP; most negated with NOT-."}};

}  // namespace tessera
