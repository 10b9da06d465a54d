import subprocess
from workload import retry, run


def ldap(*command: str, text: str = "") -> str:
    login = ["-x", "-H", "ldap://db:3890", "-D", "o=story", "-w", "story"]
    return subprocess.check_output([*command, *login], input=text, text=True, timeout=3)


retry(lambda: ldap("ldapadd", text="dn: o=story\nobjectClass: organization\n"))
run(
    ["db"],
    lambda _, value: ldap("ldapmodify", text=f"dn: o=story\nchangetype: modify\nreplace: street\nstreet: {value}\n"),
    lambda _: ldap("ldapsearch", "-LLL", "-b", "o=story", "street").split()[-1],
)
