"""Forwards frames between two interfaces after a delay, for kernels without netem. Usage: delay.py A B MILLISECONDS"""

import collections
import select
import socket
import sys
import time

ALL_PROTOCOLS = 3
SOL_PACKET = 263
# Keeps the state of checksum and segmentation offloads with each frame.
PACKET_VNET_HDR = 15
SO_RCVBUFFORCE = 33
SO_SNDBUFFORCE = 32


def open_interface(name):
    raw = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    raw.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    for option in (SO_RCVBUFFORCE, SO_SNDBUFFORCE):
        raw.setsockopt(socket.SOL_SOCKET, option, 16 << 20)
    raw.bind((name, ALL_PROTOCOLS))
    return raw


first, second = open_interface(sys.argv[1]), open_interface(sys.argv[2])
delay = float(sys.argv[3]) / 1000
waiting = collections.deque()
print("ready", flush=True)
while True:
    timeout = max(0, waiting[0][0] - time.monotonic()) if waiting else None
    for source in select.select([first, second], [], [], timeout)[0]:
        frame, address = source.recvfrom(70000)
        if address[2] != socket.PACKET_OUTGOING:
            waiting.append((time.monotonic() + delay, second if source is first else first, frame))
    while waiting and waiting[0][0] <= time.monotonic():
        _, target, frame = waiting.popleft()
        try:
            target.send(frame)
        except OSError:
            pass  # The queue of the link is full.
