/**
 * A command has the same exit code, output and effect when replies are lost (docs/RULES.md, rule 14). Here each changing
 * call loses its first reply. test/long/lost-replies loses every reply in turn, also at older cluster versions.
 */

import { expect } from 'chai'
import { metaCalls } from '../../../src/wire/methods.ts'
import { changingCalls, readingCalls, serverCalls } from './calls.ts'
import { firstReplies } from '../../support/clients/lost-replies.ts'
import { scripts } from './scripts/all.ts'
import { runScript } from './terminal.ts'
import { casesOfForm } from '../../support/form.ts'

describe('commands whose replies are lost', () => {
  const lost = new Set<string>()

  // Every command opens and closes its session in the same way.
  const selects = (call: string): boolean =>
    changingCalls.includes(call) && !(call.endsWith('Session') && lost.has(call))

  for (const [index, script] of scripts.entries()) {
    it(`give the same results: ${script.name}`, async () => {
      const expected = await runScript(script, () => () => undefined)
      for (const loss of casesOfForm(['the connection breaks', 'the leader changes'] as const, 1, index)) {
        expect(await runScript(script, () => firstReplies(loss, selects, lost)), loss).to.equal(expected)
      }
    })
  }

  it('cover every changing call of the call table', () => {
    const advice = 'add a command to test/cli/lost-replies/scripts, or list the call in calls.ts if it only reads'
    expect(
      changingCalls.filter((call) => !lost.has(call) && !serverCalls.includes(call)),
      advice,
    ).to.deep.equal([])
    const misfiled = Object.entries(metaCalls).filter(([call, { route }]) => route === 'once' && readingCalls.has(call))
    expect(misfiled).to.deep.equal([])
  })
})
