/** Reading a join token, and waiting for a clock that is behind. */

import { writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { waitForClock } from '../../../src/server/enrollment/clock-skew.ts'
import { readToken } from '../../../src/main/enrollment/token-file.ts'
import { formatToken } from '../../../src/model/enrollment/token.ts'
import { ManualClock } from '../../support/fakes/manual-clock.ts'
import { failureOf } from '../../support/outcomes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'

const secret = 'c'.repeat(64)
const token = formatToken({ caHash: 'a'.repeat(64), id: 'b'.repeat(12), secret })

describe('a join token', () => {
  const path = temporaryDirectory()

  it('comes from a file as editors save it, or from the environment (server rule 3)', () => {
    for (const encoding of ['utf8', 'utf16le'] as const) {
      writeFileSync(path('token'), `\uFEFF  ${token} \r\n`, encoding)
      expect(readToken(path('token'), { HOLDFAST_TOKEN: 'ignored' })).to.equal(token)
    }
    expect(readToken(undefined, { HOLDFAST_TOKEN: `${token}\n` })).to.equal(token)
  })

  it('is refused in one line that does not repeat it', async () => {
    writeFileSync(path('empty'), '\n')
    writeFileSync(path('twice'), `${token}\n${token}\n`)
    const cases = [
      [path('empty'), 'is empty'],
      [path('twice'), 'is malformed'],
      [path('missing'), 'does not exist'],
      [path(), 'EISDIR'],
      [token, 'not the token itself'],
      [undefined, 'a join needs a token'],
    ] as const
    for (const [file, words] of cases) {
      const { code, message } = await failureOf((async () => readToken(file, {}))())
      expect(code).to.equal('USAGE')
      expect(message).to.include(words).and.not.include(secret).and.not.include('\n')
    }
  })
})

describe('a machine whose clock is behind', () => {
  const { signal } = new AbortController()

  it('waits out a small skew, and names a large one', async () => {
    const startMs = Date.now() + 50
    await waitForClock(createNodeClock(), startMs, signal)
    expect(Date.now()).to.be.at.least(startMs)
    const clock = new ManualClock()
    expect((await failureOf(waitForClock(clock, clock.wallMs() + 300_400, signal))).message).to.include('300 s behind')
  })
})
