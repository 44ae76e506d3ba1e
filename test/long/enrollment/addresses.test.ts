/** Clusters in which all machines get new addresses at once. */

import { expect } from 'chai'
import { hasNamespaces, type Machine, Network, type Program } from '../../support/endpoint/network.ts'
import { cliPath, spawnCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { untilServing } from '../../support/server/clocks.ts'
import { testMachines, untilReady } from '../../support/server/machines.ts'

for (const names of [
  ['a', 'b'],
  ['a', 'b', 'c'],
  ['a', 'b', 'c', 'd'],
]) {
  describe(`long: ${names.length} machines that all get new addresses`, () => {
    const machine = testMachines()
    const keys: string[] = []
    const members = Math.min(3, names.length)
    const [last = ''] = names.slice(-1)
    const addressOf = (place: string): string => `${machine(place).host}:${machine(place).port}`
    const stopAll = (): Promise<unknown> => Promise.all(names.map((name) => machine(name).stop()))

    /** A place is named like a machine, which gives it an address. */
    function launch(name: string, place: string, seed?: string): void {
      const flags = ['--listen', machine(place).host, ...(seed === undefined ? [] : ['--join', addressOf(seed)])]
      machine(name).adopt(spawnCli(['server', '--data', machine(name).dir, ...flags]))
    }

    async function expectAt(places: readonly string[]): Promise<void> {
      for (const name of names) await untilReady(machine(name).running)
      await until('the members are recorded', async () => {
        const { meta } = await machine('a').untilHealthy(members, names.length)
        return places.slice(0, members).every((place) => JSON.stringify(meta).includes(addressOf(place)))
      })
      for (const name of names) await untilServing(machine(name), keys)
    }

    before(async () => {
      const a = machine('a')
      await a.start(['--init'], { HOLDFAST_BUCKETS: 'photos' })
      for (const name of names.slice(1)) await machine(name).start(a.joinFlags())
      await a.untilHealthy(members, names.length)
      await untilServing(a, keys)
    })

    it(`find each other through machine ${last}, which starts last and without --join`, async () => {
      await stopAll()
      for (const name of names.slice(0, -1)) launch(name, `${name}2`, `${last}2`)
      await until('the first one waits', () => machine('a').running.output().includes('needs a majority'))
      launch(last, `${last}2`)
      await expectAt(names.map((name) => `${name}2`))
    })

    it('swap their addresses', async () => {
      await stopAll()
      const places = names.map((_, at) => `${names[(at + 1) % names.length]}2`)
      for (const [at, name] of names.entries()) launch(name, places[at]!, places[at - 1])
      await expectAt(places)
    })

    it('do not take in a machine of another cluster that names one of them', async () => {
      const other = machine('other')
      await other.start(['--init'])
      await other.stop()
      launch('other', 'other2', 'a2')
      await untilReady(other.running)
      await other.untilHealthy(1)
      await machine('a').untilHealthy(members, names.length)
      await other.stop()
    })

    it('then start without options', async () => {
      await stopAll()
      await Promise.all(names.map((name) => machine(name).startAsUnit()))
      await untilServing(machine(last), keys)
    })
  })
}

requires({ namespaces: hasNamespaces() }).describe('long: machines whose old addresses no longer exist', () => {
  let network: Network
  after(() => network?.stop())
  const { path } = testMachines()
  const command = (one: Machine, flags: string): string[] => [
    process.execPath,
    cliPath,
    ...`server --data ${path(one.name)} ${flags}`.trim().split(' '),
  ]
  const cli = (one: Machine, args: string): Promise<string> =>
    one.run(`echo content | ${process.execPath} ${cliPath} ${args} --dir ${path(one.name)}`)
  const printed = (program: Program, text = 'holdfast is ready'): Promise<unknown> =>
    until(text, () => expect(program.output).to.include(text) && true)

  it('follow a saved --listen, a saved --advertise and a chosen address, as the first machine advises', async () => {
    network = await Network.start()
    const join = `--join 10.9.0.1 --token-file ${path('a')}/join-token`
    const flags = { a: '--init --listen 10.9.0.1', b: `${join} --advertise 10.9.0.2 --s3-tls off`, c: join }
    for (const [at, [name, own]] of Object.entries(flags).entries()) {
      const one = await network.add(name, [`10.9.0.${at + 1}`, `10.8.0.${at + 1}`])
      await printed(one.spawn(command(one, `--machine ${name} ${own}`)))
    }
    const [a, b, c] = network.machines as [Machine, Machine, Machine]
    await cli(a, 'mb photos')
    await cli(a, 'put - photos/before')
    for (const one of network.machines) one.programs[0]!.signal('SIGKILL')
    for (const [at, one] of network.machines.entries()) {
      await one.run(`ip address del 10.9.0.${at + 1}/24 dev eth0; ip address add 10.9.0.${at + 11}/24 dev eth0`)
    }
    const first = a.spawn(command(a, ''))
    await printed(first, `"holdfast server --data ${path('a')} --join 10.9.0.11:7400"`)
    for (const one of [b, c]) await printed(one.spawn(command(one, '--join 10.9.0.11:7400')))
    await printed(first)
    expect(b.programs[1]!.output).to.include('http://10.9.0.12:7480')
    await until('the cluster is healthy', async () => /"verdict": ?"healthy"/.test(await cli(c, 'status --json')))
    await cli(c, 'put - photos/after')
    for (const key of ['before', 'after']) expect(await cli(b, `get photos/${key} -`)).to.equal('content\n')
  })
})
