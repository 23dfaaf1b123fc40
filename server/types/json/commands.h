// The JSON.* commands. commands.cc has their definitions.
#pragma once

#include <span>

#include "server/rows/command.h"

namespace tessera::json {

std::span<const CommandRow> Commands();

// read_commands.cc
void Get(CommandContext& ctx);
void GetMany(CommandContext& ctx);
void TypeOf(CommandContext& ctx);
void StringLength(CommandContext& ctx);
void ArrayLength(CommandContext& ctx);
void ArrayIndex(CommandContext& ctx);
void ObjectLength(CommandContext& ctx);
void ObjectKeys(CommandContext& ctx);
void Resp(CommandContext& ctx);
void Debug(CommandContext& ctx);

// set_commands.cc: commands that add, replace or remove values of any type
void Set(CommandContext& ctx);
void SetMany(CommandContext& ctx);
void Merge(CommandContext& ctx);
void Delete(CommandContext& ctx);
void Clear(CommandContext& ctx);

// update_commands.cc: commands that change the values of one type, and reply for each match
void IncrementBy(CommandContext& ctx);
void MultiplyBy(CommandContext& ctx);
void RaiseTo(CommandContext& ctx);
void Toggle(CommandContext& ctx);
void StringAppend(CommandContext& ctx);
void ArrayAppend(CommandContext& ctx);
void ArrayInsert(CommandContext& ctx);
void ArrayPop(CommandContext& ctx);
void ArrayTrim(CommandContext& ctx);

}  // namespace tessera::json
