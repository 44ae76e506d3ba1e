/** deploy/holdfast-address with the real keepalived. The test plays the servers. */

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { expect } from 'chai'
import { addressNeeds, hasAddress, startUnit } from '../../support/address/unit.ts'
import { Dialer } from '../../support/endpoint/client.ts'
import { type Machine, Network, type Program } from '../../support/endpoint/network.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const waitMs = 20_000
const greeter =
  "net.createServer((one) => one.on('error', () => {}).on('data', () => one.write(one.remoteAddress))).listen(7480)"

class Side {
  readonly machine: Machine
  lines: string[] = []
  unit!: Program
  socket!: Socket

  constructor(machine: Machine) {
    this.machine = machine
  }

  async start(unit = startUnit(this.machine)): Promise<void> {
    this.unit = unit
    await until('the unit listens', () => this.connect().then(() => true), waitMs)
  }

  async connect(): Promise<void> {
    this.socket = connect(`/proc/${this.machine.pid}/root/run/holdfast-address/socket`)
    await once(this.socket, 'connect')
    createInterface(this.socket)
      .on('line', (line) => this.lines.push(line))
      .on('error', () => undefined)
    this.socket.on('error', () => undefined)
  }

  async ask(text: string, answer: RegExp): Promise<string> {
    this.lines = []
    this.socket.write(`${text}\n`)
    return until(`${this.machine.name} answers ${answer}`, () => this.lines.find((line) => answer.test(line)), waitMs)
  }
}

async function greeting(socket: Socket): Promise<string> {
  socket.write('hello')
  return String(await once(socket, 'data')).replace('::ffff:', '')
}

for (const [family, prefix, suffix] of [
  ['IPv4', '10.74.0.', '/24'],
  ['IPv6', 'fd74::', '/64 nodad'],
] as const) {
  requires(...addressNeeds()).describe(`the unit holdfast-address with ${family}`, () => {
    const address = `${prefix}10`
    const want = (...hosts: number[]): string => `want 7480 ${address} ${hosts.map((one) => prefix + one).join(' ')}`
    const untilHas = ({ machine }: Side, has: boolean): Promise<unknown> =>
      until(`${machine.name} has the address: ${has}`, async () => (await hasAddress(machine, address)) === has, waitMs)
    let network: Network
    let a: Side
    let b: Side
    let dialer: Dialer

    before(async () => {
      network = await Network.start()
      const add = async (name: string, host: number): Promise<Machine> => {
        const machine = await network.add(name, [])
        await machine.run(`ip address add ${prefix}${host}${suffix} dev eth0; ip route add default via ${prefix}99`)
        return machine
      }
      a = new Side(await add('a', 1))
      b = new Side(await add('b', 2))
      const client = await add('client', 3)
      const rules = 'ct state established accept; meta l4proto ipv6-icmp accept; drop'
      await client.run(`nft 'table inet own { chain input { type filter hook input priority 0; ${rules}; }; }'`)
      dialer = new Dialer(client)
      for (const side of [a, b]) side.machine.spawn([process.execPath, '-e', greeter])
      await Promise.all([a.start(), b.start()])
    })
    afterEach(function () {
      if (this.currentTest?.state === 'failed') process.stdout.write(`a: ${a.unit.output}\nb: ${b.unit.output}\n`)
    })
    after(() => network?.stop())

    it('finds a host behind its firewall, and takes neither its own address nor that of its router', async () => {
      expect(await a.ask(`probe ${address}`, /^probed/)).to.match(/ free$/)
      expect(await a.ask(`probe ${prefix}3`, /^probed/)).to.match(/ (\w\w:){5}\w\w$/)
      for (const host of [99, 1]) await a.ask(`want 7480 ${prefix}${host} ${prefix}1\nlease 100 200 0`, /in-use/)
      a.socket.write(`want 7480 ${address} ${prefix}1 include\n`)
      await once(a.socket, 'close')
      expect(await hasAddress(a.machine, `${prefix}1`)).to.equal(true)
      expect(await a.machine.run('ls /run/holdfast-address')).not.to.contain('keepalived.conf')
      await a.connect()
    })

    it('keeps the address when a machine with a higher priority joins, beside another keepalived', async () => {
      await a.ask(`${want(1)}\nlease 99000 100 0`, /^state 1/)
      const id = await a.machine.run('grep virtual_router_id /run/holdfast-address/keepalived.conf')
      const own = `interface eth0\n${id}version 3\nadvert_int 0.2\nvirtual_ipaddress {\n${prefix}20\n}`
      b.machine.write('/run/own.conf', `vrrp_instance own {\n${own}\n}\n`)
      b.machine.spawn(['keepalived', '-nlG', '-f', '/run/own.conf'])
      await until('the other keepalived runs', () => hasAddress(b.machine, `${prefix}20`), waitMs)
      await a.ask(`${want(1, 2)}\nlease 99000 100 0`, /^state 1/)
      await b.ask(`${want(2, 1)}\nlease 99000 200 0`, /^state 0 0 ok/)
      await pause(2000)
      expect([a.lines.at(-1), b.lines.at(-1)]).to.eql(['state 1 0 ok', 'state 0 0 ok'])
      expect(await hasAddress(b.machine, `${prefix}20`)).to.equal(true)
      expect(await a.machine.run(`ip route get ${prefix}3`)).to.contain(`src ${prefix}1 `)
      if (family === 'IPv4')
        expect(await greeting(await new Dialer(a.machine).dial(address, 7480))).to.equal(`${prefix}1`)
    })

    it('resets a client that waits for a silent holder, and the holder yields when it returns', async () => {
      const socket = await dialer.dial(address, 7480)
      await greeting(socket)
      const connection = `7480 ${prefix}3 ${socket.localPort}`
      await until('the client is reported', () => a.lines.includes(`client ${connection}`), waitMs)
      const failed = once(socket, 'error')
      await pause(300)
      await network.plug(a.machine, 'out')
      await b.ask('', /^state 1/)
      expect(socket.destroyed).to.equal(false)
      b.socket.write(`reset ${connection}\n`)
      expect(String(await Promise.race([failed, pause(5000)]))).to.contain('ECONNRESET')
      await network.plug(a.machine, 'in')
      await untilHas(a, false)
    })

    it('lets a holder that the other cannot hear reset its own client after it has given the address up', async () => {
      await network.isolate([a.machine, b.machine], 'on')
      await a.ask('', /^state 1/)
      // Both announce the address in turn, so only a's own report shows who has the connection.
      const socket = await until('a has a client', async () => {
        const dialed = (await dialer.dial(address, 7480)).on('error', () => undefined)
        await pause(100)
        return !dialed.destroyed && a.lines.includes(`client 7480 ${prefix}3 ${dialed.localPort}`) ? dialed : undefined
      })
      const failed = once(socket, 'error')
      await a.ask('lease 99000 0 0', /^state 0/)
      expect(socket.destroyed).to.equal(false)
      const repeated = setInterval(() => a.socket.write(`reset 7480 ${prefix}3 ${socket.localPort}\n`), 550)
      const outcome = await Promise.race([failed, pause(5000)]).finally(() => clearInterval(repeated))
      expect(String(outcome)).to.contain('ECONNRESET')
      await network.isolate([a.machine, b.machine], 'off')
      await a.ask('lease 99000 100 0', /^state 0/)
    })

    it('lets a new connection wait for the next holder, which takes over when the lease ends', async () => {
      const open = await dialer.dial(address, 7480)
      await b.ask('lease 99000 200 1', /^state 1 1/)
      const waiting = dialer.dial(address, 7480)
      await greeting(open)
      expect(await Promise.race([waiting, pause(300, 'waits')])).to.equal('waits')
      await b.ask('lease 100 200 1', /^state 0 0/)
      expect(await greeting(await waiting)).to.equal(`${prefix}3`)
      expect(await b.machine.run('nft list tables')).to.equal('')
    })

    it('restores the address after a restart of the network, and after keepalived was killed', async () => {
      const restart = `ip address flush dev eth0; ip link set eth0 down; ip link set eth0 up; ip address add ${prefix}1${suffix} dev eth0`
      const kill = 'kill -9 $(cat /run/holdfast-address/*.pid)'
      for (const fault of [`ip address flush to ${address}`, restart, kill]) {
        a.lines = []
        await a.machine.run(fault)
        await until(fault, () => /state 0.*state 1/.test(a.lines.join()), waitMs)
        await greeting(await dialer.dial(address, 7480))
      }
    })

    it('leaves nothing after a hung keepalived, a killed unit or a killed server', async () => {
      await a.machine.run('kill -STOP $(cat /run/holdfast-address/*.pid)')
      await a.ask('lease 99000 0 0', /^state 0/)
      await untilHas(a, false)
      await a.ask('lease 99000 100 0', /^state 1/)
      await a.ask('lease 99000 100 1', /^state 1 1/)
      a.unit.signal('SIGSTOP')
      a.unit.signal('SIGKILL')
      await a.unit.ended
      await a.start()
      expect(await hasAddress(a.machine, address)).to.equal(false)
      expect(await a.machine.run('nft list tables')).to.equal('')
      await a.ask(`${want(1, 2)}\nlease 99000 100 0`, /^state 1/)
      a.socket.destroy()
      await untilHas(a, false)
    })

    it('says so if it may not change the network', async () => {
      a.unit.signal('SIGTERM')
      await a.unit.ended
      const unit = [resolve('deploy/holdfast-address'), 'run', '/run/holdfast-address']
      await a.start(a.machine.spawn(['setpriv', '--bounding-set=-net_admin', ...unit]))
      await a.ask('lease 100 0 0', /no-privileges/)
    })
  })
}
