/** Three machines with default limits and a large backup. A reboot costs what the machine missed. The tests run in order. */

import { randomBytes } from 'node:crypto'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { until } from '../../support/processes.ts'
import { untilJournaled } from '../../support/server/journal.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'

const folderOf = ({ disk }: TestMachine): string => join(disk, 'meta-backups')
const filesOf = (one: TestMachine, ending: string): string[] =>
  readdirSync(folderOf(one))
    .filter((name) => name.endsWith(ending))
    .sort()

describe('long: a reboot under writes', () => {
  const machine = testMachines()
  const all = (): [TestMachine, TestMachine, TestMachine] => [machine('a'), machine('b'), machine('c')]

  it('needs no snapshot and continues the journal, after more than a full Raft log and a restart of the others', async () => {
    const [a, b, c] = all()
    await a.start(['--init'])
    await Promise.all([b, c].map((one) => one.start(a.joinFlags())))
    await a.untilHealthy(3)
    await untilJournaled(c)
    const journalId = (): string | undefined => filesOf(c, '.hfj').at(-1)?.split('-')[2]
    const before = journalId()
    await c.kill()
    await a.withStore(async (store) => {
      await store.buckets.create('photos')
      const write = async (writer: number): Promise<void> => {
        for (let i = 0; i < 600; i++) {
          await store.put('photos', `${writer}/${i}`, new Uint8Array(0), {
            metadata: { note: randomBytes(6000).toString('base64') },
          })
        }
      }
      await Promise.all(Array.from({ length: 16 }, (_, writer) => write(writer)))
    })
    await Promise.all([a, b].map((one) => one.kill()))
    await Promise.all(all().map((one) => one.start(['--backup-interval', '10s'])))
    await a.untilHealthy(3)
    await untilJournaled(c)
    expect(readdirSync(join(c.dir, 'meta')))
      .to.include('state')
      .and.not.include('state-1')
    expect(journalId()).to.equal(before)
  })

  it('takes no full backup after a whole restart, nor in the next interval', async () => {
    const newest = (): string[] => all().map((one) => join(folderOf(one), filesOf(one, '.hfb').at(-1)!))
    const untilRenewed = async (): Promise<void> => {
      const sinceMs = Date.now()
      await machine('a').withStore((store) =>
        until('each machine has reported its backup', async () => {
          const { lastBackup } = await store.admin.status()
          return lastBackup?.machines.filter(({ createdMs }) => createdMs > sinceMs).length === 3
        }),
      )
    }
    await until('the backups are large', () => newest().every((file) => statSync(file).size > 16 * 2 ** 20))
    await untilRenewed()
    const before = newest()
    await Promise.all(all().map((one) => one.kill()))
    await Promise.all(all().map((one) => one.start()))
    await untilRenewed()
    expect(newest()).to.deep.equal(before)
  })
})
