/** `holdfast erase` on a default server, judged by the files of its disk. */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { content } from '../support/content.ts'
import { exported, filesOf } from '../support/export.ts'
import { until } from '../support/processes.ts'
import { untilJournaled } from '../support/server/journal.ts'
import { testMachines } from '../support/server/machines.ts'

describe('real processes: erase', () => {
  const machine = testMachines()

  it('leaves the data in no file of the disk, so that export --at does not return it', async () => {
    const one = machine('one')
    const secrets = { small: content(1, 100), large: content(2, 300_000) }
    const holders = (): string[] =>
      readdirSync(one.disk, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isFile())
        .map((entry) => join(entry.parentPath, entry.name))
        .filter((path) =>
          Object.values(secrets).some((bytes) => readFileSync(path).includes(Buffer.from(bytes.subarray(50, 82)))),
        )
    await one.start(['--init', '--single'])
    await untilJournaled(one)
    await one.withStore(async (store) => {
      await store.buckets.create('files')
      for (const [key, bytes] of Object.entries(secrets)) await store.put('files', `secret/${key}`, bytes)
      await store.put('files', 'other', 'it stays')
    })
    await untilJournaled(one)
    const atMs = Math.ceil(Date.now() / 1000) * 1000
    await until('that second has passed', () => Date.now() > atMs + 100)
    expect(await one.ok('erase files/secret -r --yes')).to.match(
      /^The disks will wipe the data from their files by \d/m,
    )
    await one.withStore((store) =>
      until('the wipe has ended', async () => {
        const { notices } = await store.admin.status()
        return notices.every(({ code }) => code !== 'ERASE_PENDING')
      }),
    )
    await untilJournaled(one)
    await one.kill()
    expect(holders()).to.eql([])
    const into = machine.path('out')
    const result = await exported(['--disk', one.disk, '--into', into, '--at', new Date(atMs).toISOString()], 6)
    expect(result.failed).to.equal(2)
    expect([...filesOf(into).keys()]).to.eql(['files/other'])
  })
})
