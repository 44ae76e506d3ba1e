/** Secure servers restore a coded bucket from the archive as stripes. Deletes stay held, so the converter makes none. */

import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import type { Store } from '../../../src/main/index.ts'
import { until } from '../../support/processes.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'
import { succeeds } from '../../support/server/restore.ts'

const MiB = 2 ** 20
const coded = { plain: randomBytes(21 * MiB), encrypted: randomBytes(3 * MiB), multipart: randomBytes(18 * MiB) }
const objects = { ...coded, small: randomBytes(1000) }

function disksOf({ disk }: TestMachine, count: number): string[] {
  return ['--disk', ...Array.from({ length: count }, (_, at) => `${disk}-${at}`)]
}

async function fill(store: Store): Promise<void> {
  await store.buckets.create('photos')
  await store.erasure.set('photos', '4+2')
  await until('puts are coded', async () => (await store.erasure.status()).buckets[0]?.codesPuts === true)
  for (const key of ['plain', 'small'] as const) await store.put('photos', key, objects[key])
  const upload = await store.uploads.create('photos', 'multipart')
  const bodies = [coded.multipart.subarray(0, 8 * MiB), coded.multipart.subarray(8 * MiB)]
  const parts = await Promise.all(bodies.map((body, at) => store.uploads.putPart(upload, at + 1, body)))
  await store.uploads.complete(upload, parts)
}

async function expectContents(machine: TestMachine): Promise<void> {
  for (const [key, body] of Object.entries(objects)) {
    const { bytes, status, headers } = await machine.s3('GET', `/photos/${key}`)
    const isEncrypted = headers['x-amz-server-side-encryption'] !== undefined
    expect([status, bytes.equals(body), isEncrypted], key).to.eql([200, true, key === 'encrypted'])
  }
}

async function expectStripes(machine: TestMachine): Promise<void> {
  expect((await machine.cli('status')).stdout).to.include('DELETES_HELD')
  await machine.withStore(async (store) => {
    for (const [key, { length }] of Object.entries(coded)) {
      const members = (await store.stat('photos', key)).chunks.filter(({ stripe }) => stripe !== undefined)
      const bytes = members.reduce((sum, member) => sum + member.size, 0)
      expect(bytes, key).to.be.at.least(length)
      for (const { id } of members) expect((await store.chunks.stat(id)).replicas, id).to.have.length(1)
    }
  })
  await machine.ok('fsck --deep')
  await expectContents(machine)
}

describe('long: a coded bucket in a restore from the archive', () => {
  const machine = testMachines()
  const three = (): TestMachine[] => ['a', 'b', 'c'].map((name) => machine(name))

  async function joinTwo(): Promise<void> {
    const token = machine.path('token')
    writeFileSync(token, await machine('a').ok('token create'))
    for (const one of three().slice(1)) await one.start([...disksOf(one, 2), ...machine('a').joinFlags(token)])
  }

  async function restore(one: TestMachine, ...flags: string[]): Promise<void> {
    const source = ['--from', machine.path('archive'), '--master-key-file', machine.path('key')]
    await succeeds(one.spawn(['--restore', ...source, ...flags]).ended)
    await one.startAsUnit()
  }

  before(async () => {
    const first = machine('a')
    await first.start([...disksOf(first, 2), '--init'])
    await joinTwo()
    await first.untilHealthy(3)
    await first.withStore(fill)
    const headers = { 'x-amz-server-side-encryption': 'AES256' }
    await first.s3Client()({ method: 'PUT', path: '/photos/encrypted', body: coded.encrypted, headers })
    await first.ok(`master-key export ${machine.path('key')}`)
    mkdirSync(machine.path('archive'))
    await first.ok(`archive add --to ${machine.path('archive')} --shared-filesystem`)
    await first.ok('archive run --wait')
    for (const one of three()) {
      await one.kill()
      one.erase()
    }
  })

  it('erasure rule 22: writes stripes on one machine with six disks', async () => {
    const one = machine('large')
    await restore(one, ...disksOf(one, 6))
    await expectStripes(one)
    await one.stop()
  })

  it('erasure rule 22: writes stripes on three machines after --refill later, and reads them without one', async () => {
    const first = machine('a')
    await restore(first, ...disksOf(first, 2), '--refill', 'later')
    await joinTwo()
    // A stripe needs all six disks. Before the last has reported, a chunk gets replicas.
    await first.withStore((store) =>
      until('all disks have reported', async () => {
        const disks = (await store.admin.status()).nodes.flatMap((node) => (node.health === 'up' ? node.disks : []))
        return disks.filter(({ heard, reconciled }) => heard && reconciled).length === 6
      }),
    )
    await first.ok('archive resume --name source')
    await until('all chunks are refilled', async () => !(await first.cli('status')).stdout.includes('CHUNKS_RESTORING'))
    await expectStripes(first)
    await machine('c').kill()
    await expectContents(first)
  })
})
