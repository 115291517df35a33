"""Passes the Ethernet frames of one host to the switch and back, with delay and loss. Many kernels lack netem, which does the same.

Node cannot open a packet socket. Arguments: the two interfaces. Each line of standard input is `DELAY_MS LOSS_PERCENT`, for the frames
that the host sends. The program ends with its input.
"""
import collections
import errno
import os
import random
import select
import socket
import sys
import time

ALL_PROTOCOLS = 3
SO_RCVBUFFORCE = 33
SOL_PACKET = 263
PACKET_VNET_HDR = 15


def packet_socket(interface):
    opened = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ALL_PROTOCOLS))
    opened.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 8 << 20)
    # A virtual interface leaves checksums open. This header passes that fact on with each frame.
    opened.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    opened.bind((interface, 0))
    return opened


def send(to, frame):
    try:
        to.send(frame)
    except OSError as error:
        # The full queue of a narrow link drops the frame.
        if error.errno != errno.ENOBUFS:
            raise


host, switch = map(packet_socket, sys.argv[1:3])
delay, loss = 0.0, 0.0
delayed = collections.deque()
print('ready', flush=True)
while True:
    timeout = max(0, delayed[0][0] - time.monotonic()) if delayed else None
    for source in select.select([host, switch, 0], [], [], timeout)[0]:
        if source == 0:
            lines = os.read(0, 4096).splitlines()
            if not lines:
                sys.exit()
            delay_ms, loss_percent = map(float, lines[-1].split())
            delay, loss = delay_ms / 1000, loss_percent / 100
            continue
        frame, (_, _, direction, _, _) = source.recvfrom(1 << 17)
        if direction == socket.PACKET_OUTGOING:
            continue
        if source is switch:
            send(host, frame)
        elif random.random() >= loss:
            delayed.append((time.monotonic() + delay, frame))
    while delayed and delayed[0][0] <= time.monotonic():
        send(switch, delayed.popleft()[1])
