/** The status on a terminal that is smaller than the cluster. */

import { expect } from 'chai'
import { fitScreen } from '../../../src/cli/admin/status.ts'

describe('status --watch', () => {
  const text = [
    'healthy',
    '',
    ...Array.from({ length: 30 }, (_, i) => `node ${i} ${'x'.repeat(i === 0 ? 90 : 10)}`),
  ].join('\n')

  it('shows everything where there is room', () => {
    expect(fitScreen(text, 33, 80)).to.equal(text)
  })

  it('keeps the verdict on screen, counts wrapped lines, and says how many lines it omitted', () => {
    const shown = fitScreen(text, 10, 80).split('\n')
    expect(shown[0]).to.equal('healthy')
    expect(shown).to.have.length(9)
    expect(shown.at(-1)).to.equal('... and 24 lines more: "holdfast status --details"')
  })
})
