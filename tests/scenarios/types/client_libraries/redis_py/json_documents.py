def check(client, protocol):
    json = client.json()
    assert json.set("{d}1", "$", {"n": 1, "list": [1, "ä"], "in": {"n": 2.5, "on": False, "text": "ab"}})
    assert json.set("{d}1", ".n", 5, nx=True) is None
    assert json.mset([("{d}2", "$", {"n": None}), ("{d}1", "$.n", 2)])
    assert json.merge("{d}2", "$", {"other": [1.5]})
    assert json.get("{d}2") == {"n": None, "other": [1.5]}
    assert json.get("{d}1", "$..n", ".list") == {"$..n": [2, 2.5], ".list": [[1, "ä"]]}
    assert json.mget(["{d}1", "{d}2", "{d}3"], "$.n") == [[2], [None], None]
    assert json.numincrby("{d}1", "$..n", 1) == [3, 3.5]
    assert json.nummultby("{d}1", ".n", 2) == (6 if protocol == 2 else [6])
    assert json.type("{d}1", "$..n") == (["integer", "number"] if protocol == 2 else [["integer", "number"]])
    assert json.toggle("{d}1", ".in.on") is True and json.toggle("{d}1", "$.in.*") == [None, 0, None]
    assert json.strappend("{d}1", "c", "$..text") == [3] and json.strlen("{d}1", ".in.text") == 3
    assert json.arrappend("{d}1", "$.list", {"a": 1}, 4) == [4] and json.arrinsert("{d}1", ".list", 0, None) == 5
    assert json.arrindex("{d}1", "$.list", {"a": 1}) == [3] and json.arrlen("{d}1", ".list") == 5
    assert json.arrpop("{d}1", ".list") == 4 and json.arrtrim("{d}1", "$.list", 1, 2) == [2]
    assert json.objkeys("{d}1") == ["n", "list", "in"] and json.objlen("{d}1", "$.in") == [3]
    assert json.resp("{d}2", "$.other") == [["[", "1.5" if protocol == 2 else 1.5]]
    assert json.debug("MEMORY", "{d}1") > 0
    assert json.clear("{d}1", "$.*") == 3 and json.delete("{d}1", "$.n") == 1 and json.forget("{d}2") == 1
    assert json.get("{d}1", "$") == [{"list": [], "in": {}}]
