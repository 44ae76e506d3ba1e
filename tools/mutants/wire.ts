/** Mutants of the traffic between sites (see list.ts). */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const sites: Finder = { by: 'cluster', sites: true, faults: 'cut-sites' }
const rate: Finder = { by: 'test', file: 'test/sdk/wan/rate.slow.test.js' }

export const wire: readonly Mutant[] = [
  mutant('wire: every replica crosses the link', 'sdk/wan/relay.js', sites, ['if (done.pulls)', 'if (false)']),
  mutant('wire: metadata does not count against the rate', 'sdk/wan/pacer.js', rate, [
    'if (bytes > this.#prepaid)',
    'if (false)',
  ]),
]
