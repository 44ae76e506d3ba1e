/** What a restore decides and says before it loads a point. */

import { expect } from 'chai'
import type { PointBuckets } from '../../../src/archive/image/buckets.ts'
import { checkSpace, type Room } from '../../../src/archive/restore/space.ts'
import type { ListedPoint } from '../../../src/archive/types.ts'
import { choiceLines } from '../../../src/main/server/archive-restore/text.ts'

const gib = 2 ** 30
const totals = { objects: 1000, chunks: 1000, bytes: 10 * gib }
const plain = { sizes: [{ bytes: 10 * gib }], hasLifecycleRules: false }

describe('the space check of a restore', () => {
  const room = (device: number, gibs: number): Room => ({ device, roomBytes: gibs * gib })
  /** The verdict, or the refusal. */
  const checked = (rooms: Room[], buckets: PointBuckets = plain, image = totals): Promise<string> =>
    checkSpace(image, room(0, 1), rooms, async () => buckets).catch((error: Error) => error.message)

  it('archive rule 4: needs a replica for each disk, up to three', async () => {
    expect(await checked([room(1, 11)])).to.equal('replicated')
    expect(await checked([room(1, 9)])).to.match(/for 1 replica,.*--refill later/)
    expect(await checked([room(1, 100), room(2, 9)])).to.include('for 2 replicas')
    expect(await checked([room(1, 8), room(2, 8), room(3, 8), room(4, 8)])).to.equal('replicated')
  })

  it('counts the buckets with a policy as coded, if the disks can hold their stripes', async () => {
    const disks = (count: number, gibs: number): Room[] => Array.from({ length: count }, (_, i) => room(i + 1, gibs))
    const coded = { sizes: [{ bytes: 10 * gib, scheme: { k: 4, m: 2 } }], hasLifecycleRules: false }
    expect(await checked(disks(6, 6), coded)).to.equal('replicated')
    expect(await checked(disks(6, 2.6), coded)).to.equal('coded')
    expect(await checked(disks(6, 2.4), coded)).to.include('needs 15 GiB with erasure coding')
    expect(await checked([...disks(5, 5), room(6, 2)], coded)).to.include('with erasure coding')
    expect(await checked(disks(5, 5), coded)).to.include('for 3 replicas')
    const half = { ...coded, sizes: [...coded.sizes, ...plain.sizes] }
    expect(await checked(disks(6, 3.8), half)).to.equal('coded')
    expect(await checked(disks(6, 3.7), half)).to.include('with erasure coding')
    expect(await checked(disks(6, 2.6), { ...coded, hasLifecycleRules: true })).to.include('check the rules')
  })

  it('counts a shared filesystem once', async () => {
    expect(await checked([room(1, 15), room(1, 15)])).to.include('for 2 replicas')
    expect(await checked([room(1, 21), room(1, 21)])).to.equal('replicated')
  })

  it('checks only the data directory if the refill comes later', async () => {
    expect(await checked([])).to.equal('replicated')
    expect(await checked([], plain, { ...totals, objects: 1e8 })).to.include('give another --data')
  })
})

describe('the lines about the chosen point', () => {
  function pointOf(id: string, objects: number, state: ListedPoint['state'] = 'complete'): ListedPoint {
    const position = { clusterId: 'c', incarnation: 1, version: 5, index: 1, term: 1, timeMs: 0 }
    const image = { ...position, ...totals, objects, masterKeyCheck: '', excluded: [] }
    const counts = { sequence: 1, missingChunks: 0, sentBytes: 0, tookMs: 0, lockedUntilMs: 0, storedMs: 0 }
    return { id, state, image, ...counts, records: [], locations: [], packs: [], affected: { count: 3, names: [] } }
  }
  const textOf = (...points: ListedPoint[]): string =>
    choiceLines({ points, unreadable: [] }, points.at(-1)!, false).join('\n')

  it('name the last complete point beside a partial one', () => {
    const text = textOf(pointOf('a', 9), pointOf('b', 9, 'draft'), pointOf('c', 9, 'partial'))
    expect(text).to.include('lacks data of 3 objects. The last complete one is point a ')
  })

  it('name a point with a lower sequence that was stored later', () => {
    expect(textOf({ ...pointOf('a', 9), storedMs: 1 }, pointOf('b', 9))).to.include('another one later: point a ')
  })

  it('name the last point before most objects were deleted', () => {
    expect(textOf(pointOf('a', 90), pointOf('b', 99), pointOf('c', 9))).to.include('gone since point b ')
    expect(textOf(pointOf('a', 99), pointOf('b', 90))).not.to.include('gone')
  })
})
