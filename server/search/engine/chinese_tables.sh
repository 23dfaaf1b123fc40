#!/bin/bash
# Writes the tables that chinese.cc declares. They are compiled in, so the server needs no files to split a text.
# usage: chinese_tables.sh FRISO-DICTIONARY-DIRECTORY OUTPUT
set -euo pipefail
export LC_ALL=C.UTF-8

# The spaces keep ICU from converting a character according to its neighbours.
simplify() {
  sed 's/./& /g' | uconv -f utf-8 -t utf-8 -x Hant-Hans | tr -d ' '
}

{
  echo '#include <string_view>'
  echo 'namespace tessera::search {'
  echo 'using namespace std::string_view_literals;'
  printf 'extern const std::u32string_view kSimplifiedIdeographs = U"'
  seq $((0x4e00)) $((0x9fff)) | xargs printf '\\u%x\n' | uconv -f utf-8 -t utf-8 -x Hex-Any | simplify | tr -d '\n'
  echo '"sv;'
  echo 'extern const std::string_view kChineseWords = R"('
  # A line of Friso is WORD/SYNONYMS, or IDEOGRAPH/SYNONYMS/FREQUENCY.
  cut -d/ -f1,3 "$1"/lex-{main,admin,chars,cn-mz,cn-place,company,festival,flname,food,lang,nation,net,org,touris}.lex |
    grep -axP '\p{Han}{2,5}|\p{Han}/\d+' | simplify | LC_ALL=C sort -u
  echo ')"sv;'
  echo '}'
} >"$2.new"
mv "$2.new" "$2"
