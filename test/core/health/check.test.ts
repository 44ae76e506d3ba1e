/** The operator's health command: how many consecutive results change the state of a node. */

import { expect } from 'chai'
import { CheckWatch, outcomeOf } from '../../../src/core/health/check.ts'

/** Returns the state after each exit code. */
function states(...codes: readonly (number | undefined)[]): string[] {
  const watch = new CheckWatch()
  return codes.map((code, i) => {
    watch.feed({ outcome: outcomeOf(code), line: `line ${i}` })
    return `${watch.suspect ? 'suspect' : 'fine'}${watch.undecided ? '?' : ''} ${watch.reason}`.trim()
  })
}

describe('the health command', () => {
  it('marks a node suspect, or healthy again, after two consecutive results', () => {
    expect(states(0, 1, 1, 0, 0)).to.deep.equal(['fine', 'fine? line 1', 'suspect line 2', 'suspect? line 2', 'fine'])
    expect(states(1, 0, 1, 0, 1)).to.not.include('suspect')
  })

  it('shows an inconclusive result without changing the state', () => {
    expect(states(2, 127, undefined, 2)).to.deep.equal(['fine line 0', 'fine line 1', 'fine line 2', 'fine line 3'])
    expect(states(1, 1, 2, undefined)).to.deep.equal([
      'fine? line 0',
      'suspect line 1',
      'suspect line 1',
      'suspect line 1',
    ])
  })
})
