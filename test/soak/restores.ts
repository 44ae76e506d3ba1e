/** The archive of a soak, and the two restores that end it. Each restore resolves to the machines that clients then use. */

import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { CreateBucketCommand } from '@aws-sdk/client-s3'
import type { ArchiveStatus } from '../../src/model/archive/status.ts'
import { Client } from '../support/endpoint/client.ts'
import { sdkClient } from '../support/endpoint/sdk-client.ts'
import { diskPaths, eventually, killAll, type Server, type Sites } from './sites.ts'

const Bucket = 'vault'
/** The archive frees no file within a day, so the number of points bounds its size. */
const pointsPerRun = 12
const pointsEveryMinMs = 120_000
/** docs/operating/backup.md promises that a restore loses less than this, unless the status has JOURNAL_LAGGING. */
const journalLagMs = 2000

function keyFile({ root }: Sites): string {
  return join(root, 'master.key')
}

export async function addArchive(sites: Sites, runMs: number): Promise<void> {
  const { url, key } = sites.vault
  await sdkClient(new Client(sites.dialer, url), url, key).send(new CreateBucketCommand({ Bucket }))
  await sites.servers[0].run(`master-key export ${keyFile(sites)} --dir ${sites.servers[0].dir}`)
  const everyMs = Math.max(pointsEveryMinMs, Math.round(runMs / pointsPerRun))
  await sites.run(`archive add --to ${url}/${Bucket} --every ${everyMs}ms`)
}

/** The disks are too small for a rehearsal's temporary cluster, so it only reads the files of the point. */
export async function makeLastPoint(sites: Sites): Promise<void> {
  await sites.run('archive run --wait')
  const startMs = Date.now()
  await sites.run('archive rehearse')
  const archive = await eventually('the rehearsal has ended', sites.signal, async () => {
    const [found] = (await sites.report<{ archives: ArchiveStatus[] }>('archive status')).archives
    if ((found?.rehearsal?.ageMs ?? Infinity) > Date.now() - startMs) throw new Error(JSON.stringify(found))
    return found!
  })
  if (archive.rehearsal?.outcome === 'failed' || archive.lost !== null) throw new Error(JSON.stringify(archive))
}

async function powerOff(servers: readonly Server[]): Promise<void> {
  killAll(servers.flatMap(({ processes }) => processes))
  await Promise.all(servers.map((server) => server.ended()))
}

/** Every meta directory is lost, just after a change. */
export async function restoreFromJournal(sites: Sites): Promise<readonly Server[]> {
  const { servers, signal } = sites
  const [first] = servers
  await eventually('the journals are current', signal, async () => {
    const lagging = (await sites.status()).notices.find(({ code }) => code === 'JOURNAL_LAGGING')
    if (lagging !== undefined) throw new Error(lagging.summary)
  })
  await sites.run('mb last-change')
  await delay(journalLagMs)
  await powerOff(servers)
  // They are kept for the study of a failed run.
  for (const { dir } of servers) renameSync(join(dir, 'meta'), `${dir}-lost-meta`)
  await first.run(`server --restore --data ${first.dir}`)
  await Promise.all(servers.map((server) => server.start(signal)))
  // The others become members only later.
  await sites.report('bucket show last-change', [first])
  return [first]
}

/** Every machine is lost. */
export async function restoreFromArchive(sites: Sites): Promise<readonly Server[]> {
  for (const { machine } of sites.servers) await sites.network.powerOff(machine)
  const spare = await sites.add('spare', 5)
  const source = `--from ${sites.vault.url}/${Bucket} --master-key-file ${keyFile(sites)}`
  await spare.run(`server --restore ${source} --data ${spare.dir} --disk ${diskPaths.join(' ')}`, sites.vaultKey)
  await spare.start(sites.signal)
  return [spare]
}
