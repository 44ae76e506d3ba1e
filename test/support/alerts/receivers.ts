/** Receivers of alerts on loopback: an HTTP server, and the mail server aiosmtpd. */

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { until } from '../processes.ts'
import type { Requirement } from '../requires.ts'

/** Call it in `describe`. A path that starts with /missing gets status 404. */
export function httpReceiver() {
  const requests: { path: string; body: string }[] = []
  const server = createServer((request, response) => {
    text(request).then(
      (body) => {
        requests.push({ path: request.url!, body })
        response.writeHead(request.url!.startsWith('/missing') ? 404 : 200).end()
      },
      () => response.destroy(),
    )
  })
  before(() => once(server.listen(0, '127.0.0.1'), 'listening'))
  after(() => server.close().closeAllConnections())
  return {
    url: (path: string) => `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`,
    bodies: (path: string) => requests.filter((one) => one.path === path).map(({ body }) => body),
  }
}

/** Debian's package is only in the system's Python. */
function findPython(): string | undefined {
  return ['python3', '/usr/bin/python3'].find((one) => spawnSync(one, ['-c', 'import aiosmtpd']).status === 0)
}

export function mailRequirements(): Requirement[] {
  return ['openssl', { aiosmtpd: findPython() !== undefined }]
}

export const mailPassword = 'mail pass-phrase'

const program = `
import asyncio, email, email.policy, json, ssl, sys
from aiosmtpd.smtp import SMTP, AuthResult

def say(**event):
    print(json.dumps(event), flush=True)

class Handler:
    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith('unknown@'):
            return '550 no such user'
        envelope.rcpt_tos.append(address)
        return '250 OK'

    async def handle_DATA(self, server, session, envelope):
        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        say(subject=str(mail['subject']), text=mail.get_content())
        return '250 OK'

def log_in(server, session, envelope, mechanism, data):
    say(login=data.login.decode())
    return AuthResult(success=data.password.decode() == sys.argv[2], handled=False)

async def main():
    loop = asyncio.get_running_loop()
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(sys.argv[1], sys.argv[1] + '.key')
    async def listen(implicit, starttls):
        make = lambda: SMTP(Handler(), hostname='test', tls_context=starttls, authenticator=log_in, auth_require_tls=False)
        return (await loop.create_server(make, '127.0.0.1', 0, ssl=implicit)).sockets[0].getsockname()[1]
    say(ports=dict(plain=await listen(None, None), starttls=await listen(None, tls), tls=await listen(tls, None)))
    await loop.run_in_executor(None, sys.stdin.read)

asyncio.run(main())
`

interface MailEvent {
  ports?: Record<'plain' | 'starttls' | 'tls', number>
  login?: string
  subject?: string
  text?: string
}

/** Writes its self-signed certificate to `ca`. It ends with its standard input, so also when the test is killed. */
export async function startMailServer(ca: string) {
  const flags = '-x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=mail -addext subjectAltName=IP:127.0.0.1'.split(' ')
  execFileSync('openssl', ['req', ...flags, '-out', ca, '-keyout', `${ca}.key`], { stdio: 'ignore' })
  const child = spawn(findPython()!, ['-c', program, ca, mailPassword], { stdio: ['pipe', 'pipe', 'ignore'] })
  const exited = once(child, 'exit')
  const events: MailEvent[] = []
  createInterface(child.stdout).on('line', (line) => events.push(JSON.parse(line) as MailEvent))
  return {
    ports: await until('the mail server listens', () => events[0]?.ports),
    mails: () => events.filter(({ subject }) => subject !== undefined),
    logins: () => events.filter(({ login }) => login !== undefined).length,
    stop: () => child.stdin.end() && exited,
  }
}
