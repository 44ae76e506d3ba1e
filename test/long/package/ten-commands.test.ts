/**
 * Types the first section of docs/operating/server.md into three bare Debian machines, as a user with sudo and a terminal.
 * A hosts file stands in for DNS, and a copy with that user's rights for scp.
 */

import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { expect } from 'chai'
import { quoted } from '../../../src/drills/schedule.ts'
import { type Chat, startChat } from '../../support/alerts/chat.ts'
import type { Machine } from '../../support/endpoint/network.ts'
import { type Block, Guide } from '../../support/guides/guide.ts'
import { type Debian, debianNeeds, DebianNetwork } from '../../support/package/debian.ts'
import { testPackage } from '../../support/package/packages.ts'
import { boto3, python } from '../../support/peers/migration.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const nextVersion = '99.0.0'
const clientShell = `cd /run/home; export HOME=/run/home AWS_EC2_METADATA_DISABLED=true; set -e -o pipefail`
const aws = 'aws --endpoint-url "$AWS_ENDPOINT_URL"'
const patienceMs = 180_000

const commandsOf = ({ code }: Block): string[] => code.split('\n').filter((line) => /^[^#]/.test(line))

async function bareMachine(net: DebianNetwork, number: number, deb: string): Promise<Debian> {
  const machine = await net.boot(`machine${number}`, `10.0.0.${number}`)
  await machine.run(`
    test -z "$(command -v node)"
    useradd --create-home --shell /bin/bash reader; echo 'reader ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/reader
    mv ${await machine.upload(deb)} /home/reader
    for disk in /disks/a /disks/b; do mkdir -p $disk; mount -t tmpfs -o size=32g,mode=755 disk $disk; done`)
  return machine
}

/** Resolves to the screen. `answer` is pasted if the command asks for a secret, or if apt asks whether to continue. */
function type(machine: Debian, command: string, answer = ''): Promise<string> {
  writeFileSync(machine.path('/root/answer'), `${answer}\r`)
  const asUser = quoted(['runuser', '-l', 'reader', '--session-command', command])
  return machine.run(`
    : >screen
    await() { until grep -qE "$1|^Script done" screen; do sleep 0.5; done; }
    { await 'not shown|want to continue'; cat answer; await '^Script done'; } | script -qfec ${quoted([asUser])} screen`)
}

requires(...debianNeeds, 'aws', boto3).describe(
  'from three bare machines to one address',
  function (this: Mocha.Suite) {
    // Each step needs the one before it.
    this.timeout(600_000).bail(true)
    const guide = new Guide('server/three-machines')
    const typed: string[] = []
    let net: DebianNetwork
    let servers: [Debian, Debian, Debian]
    let client: Machine
    let chat: Chat
    let token: string
    let masterKey: string
    /** The manual's command that sets up the client's shell. */
    let source: string

    before(async () => {
      const deb = await testPackage()
      net = await DebianNetwork.start()
      servers = [await bareMachine(net, 1, deb), await bareMachine(net, 2, deb), await bareMachine(net, 3, deb)]
      client = await net.network.add('client', ['10.0.0.100'])
      client.write('/run/home/hosts', '127.0.0.1 localhost\n10.0.0.10 s3.example.com\n')
      await client.run('mount --bind /run/home/hosts /etc/hosts')
      chat = await startChat(client, '10.0.0.100')
    })
    after(() => net?.stop())

    async function follow(block: Block, answer?: string): Promise<string> {
      const { machines } = block
      let screens = ''
      for (const [at, server] of servers.entries()) {
        if (machines !== 'each' && !(typeof machines === 'object' && machines.includes(at + 1))) continue
        for (const command of commandsOf(block)) {
          typed.push(command)
          screens += await type(server, command, answer)
        }
      }
      return screens
    }

    const onClient = (script: string): string[] => ['bash', '-c', `${clientShell}; ${source}\n${script}`]
    const asClient = (script: string): Promise<string> => client.run(quoted(onClient(script)))
    const untilHealthy = (): Promise<string> =>
      servers[0].run(
        `holdfast status --json | grep -q '"verdict":"healthy"' || { holdfast status; false; }`,
        patienceMs,
      )

    it('takes ten commands on the servers and two on the client', async () => {
      await follow(guide.next('apt install'), 'y')
      const printed = await follow(guide.next('--init'))
      token = /HF1\.\S+/.exec(printed)![0]
      const join = guide.next('--join')
      expect(printed).to.include(commandsOf(join)[0])
      expect(await follow(join, token)).not.to.include(token)
      masterKey = /\b[0-9a-f]{64}\b/.exec(await follow(guide.next('address set'), chat.url))![0]
      expect(typed).to.have.length(10)

      const ofClient = commandsOf(guide.next('scp'))
      const [, folder] = /^scp -r 10\.0\.0\.1:(\w+) \.$/.exec(ofClient[0]!)!
      client.write('/run/home/copy', await servers[0].run(`runuser -l reader -c 'tar c ${folder}' | base64`))
      await client.run('cd /run/home; base64 -d copy | tar x')
      source = ofClient[1]!
      expect(ofClient).to.have.length(2)
      expect([...typed, ...ofClient].join(' '), 'each line is one command').not.to.match(/[;&|<>`(]/)
    })

    it('serves the name to a client that verifies it, with a key for one bucket', async () => {
      await asClient(guide.next('s3 cp').code)
      guide.end()
      expect(await asClient('echo $AWS_ENDPOINT_URL')).to.equal('https://s3.example.com:7480\n')
      await servers[0].run('holdfast mb other')
      expect(await asClient(`! ${aws} s3 ls s3://other 2>&1`)).to.include('AccessDenied')
      const withoutCa = `unset AWS_CA_BUNDLE; ! AWS_MAX_ATTEMPTS=1 ${aws} s3 ls s3://photos 2>&1`
      expect(await asClient(withoutCa)).to.include('CERTIFICATE_VERIFY_FAILED')
    })

    it('leaves enabled units, nothing to set up, and no secret in a journal, a process or /etc', async () => {
      await untilHealthy()
      expect(await servers[0].run('holdfast status')).not.to.match(/ALERTS_|MASTER_KEY|ADDRESS_/)
      const secrets = [
        token.split('.').at(-1),
        masterKey,
        chat.url,
        (await asClient('echo $AWS_SECRET_ACCESS_KEY')).trim(),
      ]
      for (const server of servers) {
        const seen = await server.run(`
        systemctl is-enabled holdfast-server; test ! -e /run/holdfast-setup
        journalctl --no-pager; ps axeww; find /etc -type f -path '*holdfast*' -exec cat {} +`)
        expect(seen).to.include('holdfast is ready')
        for (const secret of secrets) expect(seen).not.to.include(secret)
      }
    })

    it('keeps serving and sends an alert when the machine with the address goes silent', async () => {
      const held = await Promise.all(servers.map((one) => one.run('ip -o address show to 10.0.0.10')))
      expect(held.filter(Boolean)).to.have.length(1)
      const { machine } = servers[held.findIndex(Boolean)]!
      expect(chat.messages().join()).to.match(/test/i).and.not.include('MACHINE_DOWN')
      await net.network.plug(machine, 'out')
      try {
        expect(await asClient(`${aws} s3 cp s3://photos/first -`)).to.equal('hello\n')
        await until('the alert', () => chat.messages().join().includes('MACHINE_DOWN'), patienceMs)
        expect(chat.messages().join()).to.match(new RegExp(`MACHINE_DOWN.*${machine.name}`))
      } finally {
        await net.network.plug(machine, 'in')
      }
      await untilHealthy()
    })

    it('rolls to a second package under load through the address, with no failed request', async () => {
      const deb = await testPackage({ version: nextVersion })
      const running = (): Promise<string[]> =>
        Promise.all(servers.map((one) => one.run('readlink /proc/$(systemctl show -P MainPID holdfast-server)/exe')))
      for (const server of servers) await server.install(deb)
      expect((await running()).join()).not.to.include(nextVersion)
      const load = client.spawn(onClient(quoted([python, resolve('test/foreign/steady_load.py'), 'photos'])), 'pipe')
      await until('the load runs', () => load.output.includes('started'), patienceMs)
      const screen = await type(servers[0], 'sudo holdfast upgrade --roll')
      load.child.stdin?.end()
      const line = await until('the report of the load', () => /^\{.*\n/m.exec(load.output)?.[0], patienceMs)
      const { requests, failures } = JSON.parse(line) as { requests: number; failures: string[] }
      expect(failures, screen).to.deep.equal([])
      expect(requests).to.be.above(50)
      for (const path of await running()) expect(path).to.include(`/releases/${nextVersion}/`)
      await untilHealthy()
    })

    it('has typed the commands of the README', () => {
      for (const command of [...typed, source]) expect(readFileSync('README.md', 'utf8')).to.include(command)
    })
  },
)
