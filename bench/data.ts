/**
 * The data path's throughput through the native API, compared with other stores in the same run.
 *
 * Usage: npm run bench -- data [--kind put,get] [--size 4MiB,64KiB,4KiB] [--flight 1,16,64] [--write all,quorum]
 * [--chunks] [--seconds 3] [--rounds 1] [--warm 10] [--with ceph,minio,seaweedfs,garage] [--only-goals] [--dir DIR]
 * [--profile DIR]
 *
 * The S3 stores and Ceph are compared by different methods (`Work.fresh`), one after the other, each beside a new
 * Holdfast cluster. Each round runs each workload on each store, and the medians are reported. Each kind and size first
 * warms up for `--warm` seconds.
 */

import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { parseSize } from '../src/cli/settings/cluster.ts'
import { writeConcerns } from '../src/model/states.ts'
import { hasGoal, showGoals } from './data/goals.ts'
import { startHoldfast } from './data/holdfast-store.ts'
import { measureRows, type Row, showRows } from './data/rows.ts'
import { startS3Peer } from './data/s3-peer-store.ts'
import type { Work } from './data/store.ts'
import { circumstances, say, writeResults } from './lib/figures.ts'
import { alone, runInScratch } from './lib/processes.ts'
import { countOf, countsOf, wordsOf } from './lib/words.ts'
import { cephVersion, startCeph } from './peers/ceph.ts'
import { isInstalled, type S3Peer, s3Peers } from './peers/s3-peers.ts'

type Peer = 'ceph' | S3Peer

const { values } = parseArgs({
  options: {
    kind: { type: 'string', default: 'put,get' },
    size: { type: 'string', default: '4MiB,64KiB,4KiB' },
    flight: { type: 'string', default: '1,16,64' },
    write: { type: 'string', default: 'all,quorum' },
    chunks: { type: 'boolean', default: false },
    seconds: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '1' },
    warm: { type: 'string', default: '10' },
    with: { type: 'string', default: 'ceph,minio' },
    dir: { type: 'string', default: tmpdir() },
    profile: { type: 'string' },
    'only-goals': { type: 'boolean', default: false },
  },
})
const kinds = wordsOf('--kind', values.kind, ['put', 'get'])
const writes = wordsOf('--write', values.write, writeConcerns)
const flights = countsOf('--flight', values.flight)
const sizes = values.size.split(',').map((size) => parseSize(size, '--size'))
const rounds = countOf('--rounds', values.rounds)
const chosen = wordsOf('--with', values.with, ['ceph', ...s3Peers])

function worksOf(fresh: boolean): Work[] {
  const works: Work[] = []
  for (const bytes of sizes) {
    for (const kind of kinds) {
      // Reads do not depend on how the object was acknowledged.
      for (const write of kind === 'put' ? writes : (['all'] as const)) {
        for (const inFlight of flights) {
          const work = { kind, bytes, inFlight, seconds: Number(values.seconds), write, chunks: false, fresh }
          works.push(work)
          if (values.chunks && kind === 'get' && !fresh) works.push({ ...work, chunks: true })
        }
      }
    }
  }
  return works
}

async function measure(directory: string, peers: readonly Peer[], works: readonly Work[]): Promise<Row[]> {
  const stores = [await startHoldfast(join(directory, 'holdfast'), { profile: values.profile })]
  for (const peer of peers) {
    const own = join(directory, peer)
    stores.push(await (peer === 'ceph' ? startCeph(own) : startS3Peer(peer, own)))
  }
  const rows: Row[] = []
  // New processes run uncompiled code and have cold caches.
  const warmed = new Set<string>()
  /** Sizes of which there are objects to get. */
  const filled = new Set<number>()
  for (const work of works) {
    const sort = `${work.kind} ${work.bytes} ${work.chunks}`
    if (!filled.has(work.bytes) && work.kind === 'get' && work.fresh !== true) {
      for (const store of stores) await store.run({ ...work, kind: 'put', inFlight: 16, chunks: false })
    }
    filled.add(work.bytes)
    const measured = await measureRows(stores, work, rounds, warmed.has(sort) ? 0 : Number(values.warm))
    warmed.add(sort)
    rows.push(...measured)
    process.stdout.write(`${showRows(measured)}\n`)
  }
  return rows
}

function hasCeph(): boolean {
  if (cephVersion() !== undefined) return true
  say('ceph is skipped: it is not installed (Debian: ceph-mon ceph-mgr ceph-osd ceph-common)')
  return false
}

await runInScratch(values.dir, async (scratch) => {
  const rows: Row[] = []
  const compare = async (peers: readonly Peer[], fresh: boolean): Promise<void> => {
    const works = worksOf(fresh).filter((work) => !values['only-goals'] || hasGoal(work, peers))
    if (works.length > 0) rows.push(...(await alone(join(scratch, 'stores'), (at) => measure(at, peers, works))))
  }
  const s3 = s3Peers.filter((peer) => chosen.has(peer) && isInstalled(peer))
  if (s3.length > 0) await compare(s3, true)
  if (chosen.has('ceph') && hasCeph()) await compare(['ceph'], false)
  else if (s3.length === 0) await compare([], false)
  process.stdout.write(showGoals(rows))
  say(`results in ${writeResults('data', { ...circumstances(), rounds, rows })}`)
})
