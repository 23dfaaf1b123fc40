def check(client, protocol):
    vset = client.vset()
    assert vset.vadd("points", [1.0, 0.0], "east", attributes={"n": 1})
    assert vset.vadd("points", [0.0, 2.0], "north")
    assert (vset.vcard("points"), vset.vdim("points")) == (2, 2)
    assert list(vset.vsim("points", [1.0, 0.0], with_scores=True).values()) == [1, 0.5]
    assert len(vset.vsim("points", "north", filter=".n == 1")) == 1
    assert vset.vemb("points", "north") == [0, 2] and vset.vemb("points", "north", raw=True)["l2"] == 2
    assert vset.vsetattr("points", "north", {"n": 2}) and vset.vgetattr("points", "north") == {"n": 2}
    assert list(vset.vlinks("points", "east", with_scores=True)[-1].values()) == [0.5]
    assert len(vset.vinfo("points")) == 9
    assert sorted(vset.vrandmember("points", 2)) == vset.vrange("points", "-", "+")
    assert vset.vrem("points", "east") and not vset.vrem("points", "east")
