/** Each reply of each command is lost in turn, also those of its reads (docs/RULES.md, rule 14). */

import { expect } from 'chai'
import { scripts } from '../../cli/lost-replies/scripts/all.ts'
import { runScript, type Script } from '../../cli/lost-replies/terminal.ts'
import type { ChooseLoss, Loss } from '../../support/clients/lost-replies.ts'

/** Further replies to one command's calls of one name are those of a loop, such as a poll. */
const repeatsMax = 6

export function testEachReply(loss: Loss, versionOf: (script: Script) => number): void {
  for (const script of scripts) {
    const version = versionOf(script)
    it(`gives the same result at cluster version ${version}: ${script.name}`, async () => {
      const expected = await runScript(script, () => () => undefined, version)
      let lastLost = 0
      const onlyReply = (turn: number) => (): ChooseLoss => {
        const calls: string[] = []
        return (call) => {
          if (calls.filter((one) => one === call).length === repeatsMax || calls.push(call) !== turn) return undefined
          lastLost = turn
          return loss
        }
      }
      for (let turn = 1; turn === lastLost + 1; turn++) {
        expect(await runScript(script, onlyReply(turn), version), `reply ${turn}`).to.equal(expected)
      }
      expect(lastLost).to.be.above(1)
    })
  }
}
