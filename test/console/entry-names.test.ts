/** The names in an archive, whatever the keys are. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { entryNames } from '../../src/console/objects/entry-names.ts'

describe('console: the names in an archive', () => {
  it('keeps safe names, and renames the others', () => {
    const paths = ['../x', '__/x', '/etc/passwd', 'C:\\x', 'a', 'a/b', 'dir/', '猫 12:00.txt']
    expect(entryNames(paths.map((path) => ({ path, size: 0 })))).to.deep.equal([
      '__/x (1)',
      '__/x',
      '_/etc/passwd',
      'C__x',
      'a (2)',
      'a/b',
      'dir/',
      '猫 12:00.txt',
    ])
  })

  it('renames a path that Windows or macOS would take for another', () => {
    const paths = ['A', 'a', 'B', 'b/c', 'caf\u00e9', 'cafe\u0301']
    const names = entryNames(paths.map((path) => ({ path, size: 1 })))
    expect(names).to.deep.equal(['A', 'a (1)', 'B (2)', 'b/c', 'caf\u00e9', 'cafe\u0301 (3)'])
  })

  it('gives distinct relative names that stay inside the directory', async () => {
    const unit = fc.constantFrom('/', '.', '..', '\\', '_', 'c', 'C', ':', ' ', ' (1)', '\n')
    const object = fc.record({ path: fc.string({ unit, maxLength: 5 }), size: fc.nat(1) })
    await fc.assert(
      fc.property(fc.uniqueArray(object, { selector: ({ path }) => path, maxLength: 30 }), (objects) => {
        const names = entryNames(objects)
        expect(new Set(names.map((name) => name.toLowerCase())).size).to.equal(objects.length)
        for (const [at, name] of names.entries()) {
          expect(name).not.to.match(/^$|^\/|^c:|\\|\/\/|\n|(^|\/)[. ]+(\/|$)/)
          if (name.endsWith('/')) expect(objects[at]?.size).to.equal(0)
          else expect(names.filter((other) => other.startsWith(`${name}/`))).to.deep.equal([])
        }
      }),
    )
  })
})
