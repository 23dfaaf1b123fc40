def check(client, protocol):
    bf = client.bf()
    assert bf.reserve("filter", 0.001, 50, expansion=4)
    assert bf.add("filter", "a") and not bf.add("filter", "a")
    assert bf.madd("filter", "a", "b") == [0, 1]
    assert bf.insert("other", ["x"], capacity=5, error=0.01, noScale=True) == [1]
    assert bf.exists("filter", "b") and bf.mexists("filter", "b", "z") == [1, 0]
    assert bf.card("filter") == 2
    assert bf.info("filter")["expansionRate" if protocol == 2 else "Expansion rate"] == 4
    cursor = 0
    while (chunk := bf.scandump("filter", cursor))[0] != 0:
        cursor = chunk[0]
        bf.loadchunk("copy", *chunk)
    assert bf.mexists("copy", "a", "z") == [1, 0]
