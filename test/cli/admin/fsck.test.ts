/** The output and exit codes of `fsck`. Scripts rely on the exit code alone. */

import { expect } from 'chai'
import type { holdfast } from '../../../src/wire/messages.ts'
import { createFakeCluster } from '../../sdk/fakes/cluster.ts'
import { runOnFake, type Said } from '../../support/command-line.ts'

/** Runs `fsck --deep` against a leader that reports `found`. */
async function fsck(
  found: holdfast.v1.CheckChunksReply.$Properties,
  uses: holdfast.v1.ChunkUse.$Properties[] = [],
): Promise<Said> {
  const cluster = await createFakeCluster(1)
  Object.assign(cluster.meta.admin, { checked: found, uses })
  return runOnFake(cluster, ['fsck', '--deep'])
}

describe('fsck --deep', () => {
  it('succeeds only when every replica was read', async () => {
    expect(await fsck({ chunks: 4, copiesRead: 12 })).to.include({ code: 0 })
    const { code, out } = await fsck({ chunks: 4, copiesRead: 8, copiesUnread: 4 })
    expect(code).to.equal(5)
    expect(out).to.include('8 replicas read and verified; 4 NOT READ')
    expect(await fsck({ chunks: 4, copiesRead: 8, copiesUnread: 4, lost: 1 })).to.include({ code: 6 })
  })

  it('names the node, the disk and the objects of a bad replica', async () => {
    const problems = [
      { chunk: 1, node: 's2', disk: 7, kind: 'corrupt' },
      { chunk: 2, node: 's3', disk: 8, kind: 'missing' },
      { chunk: 3, node: 's3', disk: 8, kind: 'corrupt' },
    ]
    const uses = [
      { chunk: 1, bucket: 'pets', key: 'cat', version: 4 },
      { chunk: 2, bucket: 'pets', key: 'cat', version: 4 },
      { chunk: 2, bucket: 'pets', key: 'cat', version: 4 },
      { chunk: 2, bucket: 'pets', key: 'dog', version: 5 },
      { chunk: 4, bucket: 'pets', key: 'eel', version: 6 },
    ]
    const { code, out } = await fsck({ chunks: 4, copiesRead: 12, problems }, uses)
    expect(code).to.equal(6)
    const rows = out.split('\n').map((line) => line.trim().split(/ {2,}/))
    const at = rows.findIndex((row) => row.includes('PROBLEM'))
    expect(rows.slice(at, at + 4).map((row) => row.slice(1))).to.deep.equal([
      ['NODE', 'DISK', 'PROBLEM', 'OBJECT'],
      ['s2', '7', 'corrupt', 'pets/cat'],
      ['s3', '8', 'missing', 'pets/cat and 1 more'],
      ['s3', '8', 'corrupt', '-'],
    ])
  })

  it('advises bringing nodes back only if one may hold an intact replica of a lost chunk', async () => {
    const said = async (lost: number, ruined: number) => (await fsck({ chunks: 4, lost, ruined })).out.split('\n')[0]
    expect(await said(2, 0)).to.match(
      /^unavailable: some data has no available replica: bring nodes back, restart those with a failed disk/,
    )
    expect(await said(2, 2)).to.match(/: no intact replica is left: upload the objects again/)
    expect(await said(2, 1)).to.match(/: bring nodes back, .*; no intact replica is left of 1: upload their objects/)
  })

  it('calls the data of a stopped holder unavailable, with the exit code of a loss', async () => {
    const away = await fsck({ chunks: 4, short: 3, lost: 3, ruined: 0 })
    expect(away.out).to.match(/^unavailable: [^]*, 3 unavailable, 0 lost/)
    expect(away.code).to.equal(6)
    expect((await fsck({ chunks: 4, short: 3, lost: 3, ruined: 1 })).out).to.match(/^lost: [^]*, 2 unavailable, 1 lost/)
  })
})
