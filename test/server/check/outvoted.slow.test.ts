/** The states of three simulated servers differ in one record (docs/RULES.md, state check rule 5). */

import { expect } from 'chai'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { AlertSite } from '../../../src/sim/alerts/site.ts'
import type { SimServer } from '../../../src/sim/recovery/server.ts'
import { hasWrongRecord, writeWrongRecord } from '../../../src/sim/recovery/wrong-record.ts'
import { turns } from '../../../tools/turns.ts'

const backupMs = 30_000
const checkFile = 'state-checked'

async function outvoteCorrectMember(site: AlertSite): Promise<void> {
  const [a, b, c] = site.servers as [SimServer, SimServer, SimServer]
  await site.sleep(2 * backupMs)
  await Promise.all(site.servers.map((server) => server.end('stop')))
  for (const { data } of [a, b]) expect(writeWrongRecord(data.at('meta'), 'object', 'time')).to.equal(true)
  // Without its record, c compares its state with the others at once. Their own checks need a new backup.
  c.data.at('meta').files.replace(checkFile, undefined)
  await site.startAll()
  const recordOfC = (): string => Buffer.from(c.data.at('meta').files.peek(checkFile) ?? []).toString()
  while (!recordOfC().includes('differs from that of a')) await site.sleep(100)
  await site.sleep(3 * backupMs)
  expect(recordOfC()).not.to.include('differs')
  expect(site.servers.map(({ data }) => hasWrongRecord(data.at('meta')))).to.eql([false, false, false])
  expect(site.servers.map(({ metaNode }) => metaNode?.status().id)).to.eql(['a', 'b', 'c'])
}

/** The record is in all backups of c, so only the comparison finds it. */
async function outvoteWrongMember(site: AlertSite): Promise<void> {
  const { data } = site.servers[2]!
  await Promise.all(site.servers.map((server) => server.end('stop')))
  expect(writeWrongRecord(data.at('meta'), 'object', 'time')).to.equal(true)
  data.at('meta').files.replace(checkFile, undefined)
  for (const { directory } of site.servers[2]!.disks)
    for (const name of directory.backups.names) directory.backups.replace(name, undefined)
  await site.startAll()
  await site.sleep(7 * backupMs)
  expect(site.servers.map(({ metaNode }) => metaNode?.status().id)).to.eql(['a', 'b', 'c-2'])
  expect(hasWrongRecord(data.at('meta'))).to.equal(false)
}

async function onThreeServers(script: (site: AlertSite) => Promise<void>): Promise<void> {
  const site = new AlertSite({ turns, seed: 1, chaosMs: 0, healMs: 0 }, nodeCrypto, 3, script)
  await Object.assign(site, { backupMs, hasWrongRecord: true }).run()
}

describe('a member that two others outvote', () => {
  it('stays until they have checked and rebuilt their own states', () => onThreeServers(outvoteCorrectMember))

  it('is replaced if their checks find nothing', () => onThreeServers(outvoteWrongMember))
})
