/**
 * The commands that need `holdfast server`, on three real machines. The leadership moves as the first reply to each of
 * their changes is lost (docs/RULES.md, rule 14). The tests run in order.
 */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { addCertCommands } from '../../../src/main/certs/cert-commands.ts'
import { changingCalls, serverCalls } from '../../cli/lost-replies/calls.ts'
import { testAuthority } from '../../support/certificates.ts'
import { firstReplies } from '../../support/clients/lost-replies.ts'
import { runHoldfast } from '../../support/command-line.ts'
import { untilDisks } from '../../support/server/disks.ts'
import { lossyConnect } from '../../support/server/lost-replies.ts'
import { testMachines } from '../../support/server/machines.ts'
import { startReceiver } from '../../support/webhook-receiver.ts'

const selects = (call: string): boolean => changingCalls.includes(call) && !call.endsWith('Session')

describe('long: commands on servers whose replies are lost', () => {
  const machine = testMachines()
  const lost = new Set<string>()
  const connect = lossyConnect(
    () => firstReplies('the leader changes', selects, lost),
    () => machine('a').withStore(({ admin }) => admin.meta.transfer()),
  )

  async function change(line: string): Promise<string> {
    const { code, out, err } = await runHoldfast(
      [...line.split(' '), '--dir', machine('a').dir],
      { connect },
      addCertCommands,
    )
    expect(code, `${line}: ${out}${err}`).to.equal(0)
    return out
  }

  before(async () => {
    await machine('a').start(['--init'])
    await Promise.all(['b', 'c'].map((name) => machine(name).start(machine('a').joinFlags())))
  })
  beforeEach(() => machine('a').untilHealthy(3))

  it('send each test alert once, and add and remove one target', async () => {
    const receiver = await startReceiver()
    try {
      writeFileSync(machine.path('url'), receiver.origin)
      const added = await change(`alert add ops --url-file ${machine.path('url')}`)
      expect(receiver.requests).to.have.length(added.match(/was accepted/g)!.length)
      for (const line of ['mute DISK_FAILED', 'unmute DISK_FAILED', 'resume', 'rm ops']) await change(`alert ${line}`)
      expect(await machine('a').ok('alert ls')).to.not.include(receiver.origin)
    } finally {
      receiver.close()
    }
  })

  it('set and remove the public URL', async () => {
    expect(await change('address set --name s3.example')).to.include('https://s3.example:')
    await machine('a').untilHealthy(3)
    expect(await change('address rm')).to.include('--name s3.example')
  })

  it('install one certificate on all machines', async () => {
    const { cert, key } = await (await testAuthority()).issue('gateway', 'web', { hosts: ['s3.example'] })
    writeFileSync(machine.path('bundle'), cert + key)
    expect(await change(`cert install --all ${machine.path('bundle')}`)).to.include('on 3 running servers')
    for (const name of ['a', 'b', 'c'])
      expect(readFileSync(`${machine(name).dir}/security/installed-certificate`, 'utf8')).to.include(cert.trim())
  })

  it('run one drill', async () => {
    const store = await connect({ dir: machine('a').dir })
    try {
      const { drills } = store.admin
      const drill = await drills.begin('kill-storage')
      await machine('a').untilHealthy(3)
      await drill.inject('pause', { storage: ['c'], meta: [] })
      await drill.undo()
      await drill.end('passed')
      const { running, last } = await drills.status()
      expect(running).to.equal(null)
      expect(last).to.include({ id: drill.id, passed: true })
    } finally {
      await store.close()
    }
  })

  it('take the lease of a roll, and give it up', async () => {
    expect(await change('upgrade --roll')).to.include('already runs')
    await machine('a').ok('upgrade --roll')
  })

  it('add, replace and remove one disk', async () => {
    const [b, second, third] = [machine('b'), machine.path('second'), machine.path('third')]
    for (const path of [second, third]) mkdirSync(path)
    await change(`disk add b:${second} --shared-filesystem`)
    await untilDisks(b, [b.disk, second])
    await change(`disk replace b:${second} --with ${third} --shared-filesystem`)
    await untilDisks(b, [b.disk, third])
    await change(`disk remove b:${third}`)
    await untilDisks(b, [b.disk])
  })

  it('maintain and remove a machine', async () => {
    expect(await change('machine members 3')).to.include('aims for 3')
    expect(await change('machine maintain c')).to.include('is in maintenance')
    await change('machine activate c')
    expect(await change('machine remove c --yes')).to.include('machine c is removed')
    expect([...lost]).to.include.members([...serverCalls])
  })
})
