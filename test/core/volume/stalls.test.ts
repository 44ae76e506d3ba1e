/** The findings about stalled volumes: their advice, their number, and what they disclose. */

import { expect } from 'chai'
import { emptyFence } from '../../../src/core/volume/records.ts'
import { afterSighting, stallFindings, type Watched } from '../../../src/core/volume/stalls.ts'

function silent(name: string, machine: string): Watched {
  const attachment = { client: '', mode: 'write-back', sinceMs: 1, session: { id: 'a', machine } } as const
  return { name, attachment, fence: emptyFence, predatesRestore: false, silentMs: 60_000, blockedMs: 0 }
}

function summaries(watched: readonly Watched[], maySee: (name: string) => boolean = () => true): string[] {
  return stallFindings(watched, maySee).codes.map(({ summary }) => summary)
}

describe('the findings about stalled volumes', () => {
  it('advise a restart for a session, and an attach if its machine is lost', () => {
    expect(summaries([silent('vm1', 'hv1')]).join()).to.match(
      /restart holdfast-volumes" on machine hv1.*attach the volume again.*"holdfast volume release vm1"/,
    )
  })

  it('name neither the volume nor its machine to a reader without the right', () => {
    const [hidden, shown] = summaries([silent('payroll', 'hv1'), silent('web', 'hv2')], (name) => name === 'web')
    expect(hidden).to.match(/^1 volume is stalled/)
    expect(hidden).not.to.match(/payroll|hv1/)
    expect(shown).to.match(/^volume web on machine hv2/)
  })

  it('pass on no other text of a client than a host name', () => {
    expect(summaries([silent('vm1', 'hv1: run "mkfs"')]).join()).not.to.include('mkfs')
  })

  it('stay few and short for thousands of volumes', () => {
    const found = summaries(Array.from({ length: 5000 }, (_, at) => silent(`vm${at}`, `hv${at % 100}`)))
    expect(found).to.have.length(4)
    expect(found[3]).to.include('and 4847 more')
  })

  it('count afresh for a new client', () => {
    const before = silent('vm1', 'hv1')
    const now = { ...before, attachment: { ...before.attachment, sinceMs: 2 } }
    expect(summaries([afterSighting(before, now, 5000)])).to.eql([])
  })
})
