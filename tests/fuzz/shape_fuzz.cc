// Two shapes in well-known text. If both parse, they can be compared, and the relations agree with each other.
//
//   input = spherical:u8 shape ";" shape
#include <cstdlib>

#include "server/search/engine/shape_terms.h"
#include "tests/fuzz/fuzz.h"

using namespace tessera::search;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  const size_t split = input.find(';', 1);
  if (split == std::string_view::npos) return 0;
  const bool spherical = data[0] % 2 != 0;
  Shape a, b;
  if (!ParseShape(input.substr(1, split - 1), spherical, a).empty()) return 0;
  if (!ParseShape(input.substr(split + 1), spherical, b).empty()) return 0;
  if (!(a.box.min.y <= a.box.max.y) || ShapeTerm(0, a).empty()) std::abort();
  if (AreRelated(a, ShapeRelation::kWithin, b) && AreRelated(a, ShapeRelation::kDisjoint, b)) std::abort();
  return 0;
}

std::vector<std::string> FuzzCorpus() {
  std::vector<std::string> corpus;
  for (const char* shape : {"POINT(10 10.5)", "POLYGON((1 1,1 20,20 20,20 1))",
                            "polygon((170 -5,-170 -5,180 9,170 -5))", "POLYGON((0 80,120 80,-120 80,0 80))"})
    for (const char* system : {"0", "1"})
      corpus.push_back(std::string(system) + shape + ";POLYGON((0 0,0 50,50 50,50 0,0 0),(2 2,9 2,9 9,2 2))");
  return corpus;
}
