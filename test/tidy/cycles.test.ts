/** The check for import cycles must find a cycle whichever kind of import closes it. */

import { expect } from 'chai'
import { checkCycles } from '../../tools/tidy/cycles.ts'

function cyclesIn(files: Record<string, string>): string[] {
  const sources = Object.entries(files).map(([path, text]) => ({ path, text }))
  return checkCycles(sources).map(({ line, message }) => `line ${line}: ${message.split(':')[0]}`)
}

describe('tidy: import cycles', () => {
  const imports = {
    'an import': "import { a } from '../a.ts'",
    'a type import': "import type { A } from '../a.ts'",
    'a dynamic import': "const a = await import('../a.ts')",
    'a re-export': "export * from '../a.ts'",
  }
  for (const [kind, text] of Object.entries(imports)) {
    it(`finds a cycle that ${kind} closes`, () => {
      const files = { 'src/a.ts': "import './x/b.ts'", 'src/x/b.ts': "import './c.ts'", 'src/x/c.ts': `\n${text}` }
      expect(cyclesIn(files)).to.deep.equal(['line 2: import cycle src/x/c.ts -> src/a.ts -> src/x/b.ts -> src/x/c.ts'])
    })
  }

  it('accepts a file that is reached on two paths, packages and imports in comments', () => {
    const files = {
      'src/a.ts': "import './b.ts'\nimport './c.ts'",
      'src/b.ts': "import './c.ts'",
      'src/c.ts': "import 'a.ts'\n// import './a.ts'",
    }
    expect(cyclesIn(files)).to.deep.equal([])
  })
})
