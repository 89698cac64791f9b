"""mail_server.py ADDRESS FOLDER: stores each mail as text in a numbered file of FOLDER/inbox.

Port 25 has no encryption. If FOLDER has server.pem and password, the ports 465 and 587 require TLS and that password.
If FOLDER has the file blocked, mails that contain its text are rejected.
"""

import email
import email.policy
import signal
import ssl
import sys
from pathlib import Path

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

address = sys.argv[1]
folder = Path(sys.argv[2])
inbox = folder / "inbox"


class Handler:
    async def handle_DATA(self, server, session, envelope):
        if server.transport.get_extra_info("ssl_object") and not session.authenticated:
            return "530 Authentication required"

        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        headers = [f"{name}: {mail[name]}" for name in ["From", "To", "Date", "Subject"]]
        lines = mail.get_content().rstrip().splitlines()

        blocked = folder / "blocked"
        if blocked.exists() and blocked.read_text() in mail.get_content():
            return "550 Blocked"

        # Readers only see complete files.
        draft = folder / "draft"
        draft.write_text("\n".join([*headers, "", *lines, ""]), encoding="utf-8")
        draft.rename(inbox / str(len(list(inbox.iterdir()))))
        return "250 OK"


def authenticate(server, session, envelope, mechanism, login):
    return AuthResult(success=login.password == (folder / "password").read_bytes(), handled=False)


def listen(port, **options):
    Controller(Handler(), address, port, server_hostname="mail", ready_timeout=60, **options).start()


listen(25)
if (folder / "server.pem").exists():
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "server.pem")
    listen(465, authenticator=authenticate, ssl_context=tls, auth_require_tls=False)
    listen(587, authenticator=authenticate, tls_context=tls, require_starttls=True)

inbox.mkdir()
signal.pause()
