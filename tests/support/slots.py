"""Key to slot, as the Redis Cluster specification has it: CRC16/XMODEM of the key, or of its hash tag, modulo 16384."""

import binascii

SLOTS = 16384


def crc16(data):
    return binascii.crc_hqx(data, 0)


def key_slot(key):
    if isinstance(key, str):
        key = key.encode()
    start = key.find(b"{")
    if start >= 0:
        end = key.find(b"}", start + 1)
        if end > start + 1:
            key = key[start + 1 : end]
    return crc16(key) % SLOTS
