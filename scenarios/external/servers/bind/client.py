import socket
import dns.message, dns.query, dns.update
from workload import run


def put(address: str, value: str) -> None:
    update = dns.update.Update("story.test")
    update.replace("x", 1, "TXT", value)
    assert dns.query.tcp(update, address, 3, 5300).rcode() == 0


def get(address: str) -> str:
    return dns.query.udp(dns.message.make_query("x.story.test", "TXT"), address, 3, 5300).answer[0][0].strings[0].decode()


run([socket.gethostbyname("db")], put, get)
