/** Restores of a cluster with jobs, alerts and a rotated key, and of one that `holdfast server` did not run. */

import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { ArchiveSite } from '../../support/archive/site.ts'
import { smallFilesystem } from '../../support/disk/damage.ts'
import { startUp } from '../../support/local-cluster.ts'
import { startMinio } from '../../support/peers/peers.ts'
import { cliPath, spawnProgram, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { needsFaketime, setClock } from '../../support/server/clocks.ts'
import { contentOf, expectStored, testMachines } from '../../support/server/machines.ts'
import { loseMeta, succeeds, untilMembers, untilStored } from '../../support/server/restore.ts'
import { type Receiver, startReceiver } from '../../support/webhook-receiver.ts'

const probe = await smallFilesystem(1)
await probe?.remove()

requires('minio').describe('long: the originals and machines of a restore from the archive', () => {
  let site: ArchiveSite
  let receiver: Receiver
  after(async () => {
    receiver.close()
    await site.peer.stop()
  })
  const machine = testMachines()
  let earlier: string[]

  before(async () => {
    mkdirSync(machine.path('store'))
    site = new ArchiveSite(await startMinio(machine.path('store')), machine.path('master.key'))
    receiver = await startReceiver()
    const old = machine('old')
    await old.start(['--init', '--single'])
    await old.s3('PUT', '/photos')
    await old.s3('PUT', '/photos/a-0', contentOf('a-0'))
    writeFileSync(machine.path('chat.url'), `${receiver.origin}/alerts`, { mode: 0o600 })
    await old.ok(`alert add chat --url-file ${machine.path('chat.url')} --format slack`)
    await old.ok(`webhook add thumbs --url ${receiver.origin}/events --bucket photos`)
    await site.add(old)
    const { id } = JSON.parse(await old.ok('archive run --wait --json')) as { id: string }
    earlier = ['--single', '--point', id]
    await old.ok(`master-key rotate ${machine.path('later.key')}`)
    await old.ok('archive run --wait')
    await old.stop()
  })

  it('archive rule 8: opens a point with a later key, and sends nothing until its jobs are resumed', async () => {
    const target = machine('new')
    receiver.requests.length = 0
    const { stdout } = await succeeds(
      site.restore(target, ...earlier, '--master-key-file', machine.path('later.key')).ended,
    )
    for (const text of ['webhook thumbs', 'takeover --yes', 'revocations are undone', 'master-key rotate'])
      expect(stdout).to.include(text)
    await target.startAsUnit()
    await target.s3('PUT', '/photos/b-0', contentOf('b-0'))
    expect((await target.cli('status')).stdout).to.include('MASTER_KEY_NOT_EXPORTED')
    await target.ok(`master-key rotate ${machine.path('third.key')}`)
    await target.ok('archive get latest photos --name source --into again')
    await expectStored(target, 'again', ['a-0'])
    expect(receiver.requests).to.eql([])
    await target.ok(`master-key export ${machine.path('exported.key')}`)
    expect(await target.ok('takeover --yes')).to.match(/done +alerts[^]*done +archive main[^]*done +webhook thumbs/)
    await until('the event arrives', () => receiver.requests.some(({ body }) => body.includes('b-0')))
  })

  it('protects the metadata of the restored cluster with its own journal', async () => {
    const target = machine('new')
    await untilMembers(target, 1)
    await target.stop()
    loseMeta(target)
    await succeeds(target.spawn(['--restore']).ended)
    await target.startAsUnit()
    await untilStored(target, ['a-0', 'b-0'])
    await target.stop()
  })

  requires({ 'the right to mount': probe !== undefined }).it(
    'archive rule 4: refuses a disk that is too small',
    async () => {
      const small = (await smallFilesystem(60))!
      try {
        const { code, stderr } = await site.restore(machine('small'), ...earlier, '--disk', small.directory).ended
        expect(code, stderr).to.equal(6)
        expect(stderr).to.include('give larger disks')
        expect([existsSync(machine('small').dir), readdirSync(small.directory)]).to.eql([false, []])
      } finally {
        await small.remove()
      }
    },
  )

  requires('setpriv', { root: process.geteuid?.() === 0 }).it(
    "run by root, leaves all files to the directory's owner",
    async () => {
      const { dir, disk, host, port } = machine('owned')
      const user = 54_321
      chmodSync(machine.path(''), 0o755)
      for (const path of [dir, disk]) mkdirSync(path, { recursive: true })
      chownSync(dir, user, 0)
      const words = [
        'server',
        ...site.restoreFlags,
        ...earlier,
        '--data',
        dir,
        '--disk',
        disk,
        '--listen',
        host,
        '--port',
        String(port),
      ]
      // The user could not read a checkout in root's home otherwise.
      const command = ['--securebits=+no_setuid_fixup', process.execPath, cliPath, ...words]
      const { stdout } = await succeeds(spawnProgram('setpriv', command, { env: site.peer.environment }).ended)
      expect(stdout).to.include(`sudo -u '#${user}'`)
      expect(statSync(disk).uid).to.equal(user)
      const names = readdirSync(dir, { recursive: true, encoding: 'utf8' })
      expect(names.filter((name) => statSync(join(dir, name)).uid !== user)).to.eql([])
    },
  )

  requires(needsFaketime).it(
    'archive rule 8: expires nothing that became due after an old point, until it is told to',
    async () => {
      const [old, target] = [machine('past'), machine('present')]
      await old.start(
        ['--init', '--single', '--master-key-file', site.keyFile],
        setClock(machine.path('clock'), '-20d'),
      )
      await old.withStore((store) => store.put('photos', 'due-0', contentOf('due-0')))
      const rule = { id: 'old', enabled: true, filter: { prefix: 'due' }, expireDays: 5 }
      await old.ok('bucket lifecycle photos -', JSON.stringify([rule]))
      await old.ok('master-key export')
      await succeeds(site.cli(old, `add --to ${site.url}/past`))
      await old.ok('archive run --wait')
      await old.stop()
      await succeeds(site.restore(target, '--single', '--from', `${site.url}/past`).ended)
      await target.startAsUnit()
      await until('the time is held', async () => (await target.cli('status')).stdout.includes('CLOCK_UNCONFIRMED'))
      await expectStored(target, 'photos', ['due-0'])
      await target.ok('clock confirm --yes')
      await target.ok('deletes resume --yes')
      await until('the object expires', async () => (await target.s3('HEAD', '/photos/due-0')).status === 404)
      await target.stop()
    },
  )

  it('gives a cluster of separate nodes a CA and an admin key, and keeps its users', async () => {
    const [old, target] = [machine('up'), machine('server')]
    old.adopt(await startUp(old.dir, ['--secure', '--single']))
    await old.withStore(async (store) => {
      await store.buckets.create('photos')
      await store.put('photos', 'up-0', contentOf('up-0'))
    })
    await succeeds(site.cli(old, `add --to ${site.url}/up`))
    await old.ok('archive run --wait')
    await old.stop()
    const flags = ['--from', `${site.url}/up`, '--master-key-file', join(old.dir, 'security', 'master.key')]
    const { stderr } = await succeeds(site.restore(target, '--single', ...flags).ended)
    expect(stderr).to.include('clients need the new one')
    await target.startAsUnit()
    expect(await target.ok('user ls')).to.match(/^admin .*^admin-/ms)
    await expectStored(target, 'photos', ['up-0'])
  })
})
