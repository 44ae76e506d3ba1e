/** When the test runner starts each part. The parts here are fakes on a virtual clock. */

import { expect } from 'chai'
import type { Group, Part } from '../../tools/suite/part.ts'
import { type Plan, schedule } from '../../tools/suite/schedule.ts'
import { turn } from '../support/turns.ts'

interface Played {
  /** The name of each part, with the second of its start. */
  readonly starts: string
  readonly left: string
  readonly jobsMax: number
}

/**
 * `text` has a word `name:group:seconds` for each part. The part `soak` needs an idle host.
 * `actual` has the times that differ from the expected ones.
 */
async function play(text: string, plan: Partial<Plan> = {}, actual: Record<string, number> = {}): Promise<Played> {
  const words = text.split(' ').map((word) => word.split(':') as [string, Group, string])
  const parts = words.map(([name, group]): Part => ({ name, group, command: ['true'], needsIdleHost: name === 'soak' }))
  const costs = Object.fromEntries(words.map(([name, , seconds]) => [name, Number(seconds)]))
  const running: { end: number; seat: string; finish: () => void }[] = []
  const starts: string[] = []
  let [now, jobsMax] = [0, 0]
  const run = ({ name, group }: Part, worker: number): Promise<void> =>
    new Promise((finish) => {
      const seat = `${group} ${worker}`
      expect(running.map((job) => job.seat)).not.to.include(seat)
      starts.push(`${name}@${now}`)
      jobsMax = Math.max(jobsMax, running.push({ end: now + (actual[name] ?? costs[name]!), seat, finish }))
    })
  const ended = schedule(parts, { costs, cores: 2, ...plan }, () => now, run)
  for (await turn(); running.length > 0; await turn()) {
    const job = running.sort((a, b) => a.end - b.end).shift()!
    now = job.end
    job.finish()
  }
  return { starts: starts.join(' '), left: (await ended).map(({ name }) => name).join(' '), jobsMax }
}

describe('test runner: schedule', () => {
  it('starts the longest part first, and runs only background parts beside one that runs alone', async () => {
    const { starts } = await play('x:alone:1 y:alone:2 sim:background:99 a:pairs:2 b:pairs:5 c:pairs:4')
    expect(starts).to.equal('sim@0 b@0 c@0 a@4 y@6 x@8')
  })

  it('runs nothing beside a part that needs an idle host', async () => {
    const text = 'sim:background:9 a:pairs:2 soak:alone:5 x:alone:1'
    for (const isByPriority of [false, true])
      expect((await play(text, { isByPriority })).starts).to.equal('soak@0 sim@5 a@5 x@7')
    expect(await play(text, { budgetSeconds: 4 })).to.include({ starts: 'a@0 x@2', left: 'sim soak' })
  })

  it('runs one unit part more than there are cores, but at most eight', async () => {
    const text = Array.from({ length: 12 }, (_, i) => `u${i}:unit:1`).join(' ')
    expect([(await play(text)).jobsMax, (await play(text, { cores: 64 })).jobsMax]).to.deep.equal([3, 8])
  })

  describe('by CPU time', () => {
    const names = ['a', 'b', 'c', 'd', 'e']
    async function jobsOf(group: Group, load: (name: string) => number | undefined, cores = 2): Promise<number> {
      const loads = new Map(names.flatMap((name) => (load(name) === undefined ? [] : [[name, load(name)!] as const])))
      const text = names.map((name) => `${name}:${group}:${name === 'a' ? 99 : 10}`).join(' ')
      return (await play(text, { cores, sharing: { loads, share: 0.75 } })).jobsMax
    }

    it('lets up to four waiting parts share the cores, as far as their loads fit', async () => {
      const jobs = await Promise.all([0.01, 0.45, 0.6, 2].map((load) => jobsOf('pairs', () => load)))
      expect(jobs).to.deep.equal([4, 3, 2, 2])
      expect(await jobsOf('real', () => 0.1)).to.equal(4)
      expect(await jobsOf('pairs', () => 0.45, 1)).to.equal(2)
    })

    it('keeps the usual number beside a part whose CPU time is unknown', async () => {
      expect(await jobsOf('pairs', () => undefined)).to.equal(2)
      expect(await jobsOf('pairs', (name) => (name === 'a' ? undefined : 0.01))).to.equal(2)
    })

    it('runs a part alone however little it uses', async () => {
      expect(await jobsOf('alone', () => 0.01)).to.equal(1)
    })
  })

  describe('with a budget', () => {
    const plan = { budgetSeconds: 100, isByPriority: true }

    it('keeps the order, and passes over each part that would end too late', async () => {
      const played = await play(
        'a:pairs:10 b:pairs:90 huge:pairs:101 c:pairs:80 d:pairs:20 e:pairs:10 s:background:101',
        plan,
      )
      expect(played).to.include({ starts: 'a@0 b@0 c@10 e@90', left: 'huge d s' })
    })

    it('counts the time that the parts really took', async () => {
      expect((await play('a:alone:10 b:alone:50', plan, { a: 60 })).left).to.equal('b')
    })

    it('gives a part that runs alone its turn, and fills only the time until then', async () => {
      const { starts } = await play('a:pairs:30 x:alone:10 long:pairs:40 short:pairs:20', plan)
      expect(starts).to.equal('a@0 short@0 x@30 long@40')
    })
  })
})
