#!/bin/bash
# Writes the tables that chinese.cc declares. They are compiled in, so the server needs no files to split a text.
# usage: chinese_tables.sh FRISO-DICTIONARY-DIRECTORY OUTPUT
set -euo pipefail
export LC_ALL=C.UTF-8

# All nodes must split a text alike, wherever they were built. The tables are therefore those of ICU 72 (Debian 12), and these rare
# ideographs, which only later versions simplify, stay as they are.
kept=僤勣噁埨塸塿墠墶壪娙嬃嵽嶨巘廎廞彄彠憖斆晛暐梜棡櫍欓浿渢湋溮溳漊漍潕澐澫濆濚濜瀂熰燀燖璊璕璗璡璵瓅瓛睍磾
kept+=礄礐穇篢籛紃紞絪絺綄綎綖綝綡綧綪縯繶繻纁纆纕罃翬翽膕膞膢蒍蔄蔿藭蘀虉蝀襀襴訏詝詪詷諓諟諲諴謏譓譞讋軏軝輄
kept+=輋輗輮輶鄩鄳醲釴釿鈇鉊鉝鉥鉧鉨鉮鉷銈銶鋐鋗鋹錀錞錤鍭鎓鎝鎶鏏鏺鏻鐄鐇鐍鐏鐩鐯鐽鑈鑪闉闑隑隤隮靆靉韡頍頔頠
kept+=頫頵顗餗饘馼駃駉駓駪駼騄騊騑騞騠騱騵驎鬹鮀鮆鮈鮟鮠鮡鮣鮸鯻鰆鰊鰤鰧鰶鱀鱇鱚鱲鵏鵟鶠鶱鷟鷭鸑麴齘齮齯齼龑
checksum=754b833948f55e4f04b0797c5b1b8403d77a46a7952ce9c0cbce1d449fa58371

# The spaces keep ICU from converting a character according to its neighbours.
simplify() {
  sed 's/./& /g' | uconv -f utf-8 -t utf-8 -x "::[^$kept]; ::Hant-Hans;" | tr -d ' '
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
if [ "$(sha256sum <"$2.new")" != "$checksum  -" ]; then
  echo "warning: this ICU or Friso gives other Chinese tables than Debian's. With LANGUAGE chinese, use this build on all nodes." >&2
fi
mv "$2.new" "$2"
