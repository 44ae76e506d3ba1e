/** `holdfast server` with a damaged or outdated data directory, apart from its metadata and keys. */

import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { spawnCli } from '../../support/processes.ts'
import { followAdvice } from '../../support/server/advice.ts'
import { expectStored, s3Load, type TestMachine, testMachines } from '../../support/server/machines.ts'

/** Flips a bit in the last character of `text`, which leaves valid JSON. */
function flip(path: string, text: string): void {
  const bytes = readFileSync(path)
  expect(bytes.includes(text), `${text} in ${path}`).to.equal(true)
  bytes[bytes.indexOf(text) + text.length - 1]! ^= 1
  writeFileSync(path, bytes)
}

describe('long: holdfast server with damage in its data directory', () => {
  const machine = testMachines()
  const flags = ['--init', '--single', '--s3-tls', 'off']
  let one: TestMachine
  let keys: string[]
  let intact: string
  const at = (name: string): string => join(one.dir, name)
  const remove = (...names: string[]): void => names.forEach((name) => rmSync(at(name), { recursive: true }))
  const empty = (...names: string[]): void => names.forEach((name) => writeFileSync(at(name), ''))
  const copies = (): string[] =>
    [at('server.json'), at('server.json.copy'), join(one.disk, 'server.json')].map((path) => readFileSync(path, 'utf8'))

  async function expectAsBefore(): Promise<void> {
    expect(one.file).to.include({ single: true, machine: 'one' })
    expect(one.file.s3?.endpoint).to.equal(`http://${one.host}:${one.port + 80}`)
    expect(copies()).to.eql([intact, intact, intact])
    await expectStored(one, 'photos', keys)
    await one.kill()
  }

  before(async () => {
    one = machine('one')
    await one.start(flags)
    await one.s3('PUT', '/photos')
    keys = await s3Load(one, 'photos').stop()
    await one.kill()
    intact = readFileSync(at('server.json'), 'utf8')
  })

  const damages: Record<string, () => void> = {
    'flipped bits in names': () => {
      flip(at('server.json'), '"single')
      flip(at('cluster.json'), '"machine')
      flip(at('logs/one.log'), '{')
    },
    'flipped bits in the path of its disk': () => {
      for (const path of [at('server.json'), at('cluster.json'), join(one.disk, 'server.json')]) flip(path, one.disk)
    },
    'emptied files': () => empty('server.json', 'cluster.json', ...readdirSync(at('logs')).map((log) => `logs/${log}`)),
    'missing files': () => remove('server.json', 'cluster.json', 'logs'),
    'the loss of both copies of its state': () => empty('server.json', 'server.json.copy'),
  }
  for (const [title, damage] of Object.entries(damages)) {
    it(`starts with --data alone and keeps its layout after ${title}`, async () => {
      damage()
      await one.startAsUnit()
      await expectAsBefore()
    })
  }

  it('names a command that works if nothing in the directory knows the disks', async () => {
    remove('server.json', 'server.json.copy', 'cluster.json')
    const { stderr } = await spawnCli(['server', '--data', one.dir]).ended
    await followAdvice(one, stderr, { fill: { DISKS: one.disk } })
    await expectAsBefore()
  })

  it('names a command that works after a change of its name', async () => {
    await followAdvice(one, await one.refusal(['--machine', 'renamed']))
    await expectAsBefore()
  })

  it('keeps a disk that was added after the time to which it and its command were rolled back', async () => {
    const disks = [one.disk, machine.path('added')]
    cpSync(one.dir, machine.path('old'), { recursive: true })
    await one.start([...flags, '--disk', ...disks])
    await one.untilHealthy(1)
    await one.stop()
    rmSync(one.dir, { recursive: true })
    cpSync(machine.path('old'), one.dir, { recursive: true })
    await one.start(flags)
    const warning = one.running.output()
    await one.stop()
    await one.start(flags)
    expect(one.file.storage[0]?.disks).to.eql(disks)
    await followAdvice(one, warning, { only: '--disk' })
    await expectStored(one, 'photos', keys)
    await one.stop()
    await one.start(flags)
    expect(one.running.output()).to.include(`--disk leaves out ${disks[1]}`)
    await one.stop()
  })

  it('restarts with --join and a token that is damaged, empty or missing', async () => {
    const [a, b] = [machine('a'), machine('b')]
    await a.start(['--init'])
    const [path, token] = [machine.path('token'), await a.ok('token create --role storage')]
    writeFileSync(path, token)
    await b.start([...a.joinFlags(path), '--disk', b.disk, machine.path('second')])
    const firstDigit = /^HF1\.\D*\d/.exec(token)![0]
    for (const damage of [() => flip(path, firstDigit), () => writeFileSync(path, ''), () => rmSync(path)]) {
      await b.stop()
      damage()
      await b.start()
    }
  })

  it('leaves the path of an unmounted disk alone when it joins again after the loss of its data directory', async () => {
    const [a, b, second] = [machine('a'), machine('b'), machine.path('second')]
    await b.stop()
    for (const path of [b.dir, second]) rmSync(path, { recursive: true })
    await b.start([...a.joinFlags(), '--disk', b.disk, second])
    expect(b.running.output()).to.include(`starts without the disk ${second}`)
    expect(existsSync(second)).to.equal(false)
  })
})
