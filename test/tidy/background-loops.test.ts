/** Finds timers that repeat in a file that records no task (docs/RULES.md, task rule 1). */

import { expect } from 'chai'
import { codeOnly, readSources } from '../../tools/tidy/source.ts'

/** Files and folders of `src`, by the reason why their loops are no tasks. */
const exempt: Readonly<Record<string, string>> = {
  'It runs in a command, a page or the simulator, whose user sees the result.': `cli/ drills/ sim/ web/ main/drill/ main/local/`,
}

const timer = /(\.after|\bsleep|#sleep|#pause|#delay|\bsetTimeout|\bafter[A-Z]\w+)\(/
const recordsTask =
  /\btaskOf\(|new Worker\((this\.#)?context|ontext\.(run|task|attempt|after)\(|task\??\.(run|failed)\(/

/** The text from each match to the end of its indented block. */
function blocksOf(code: string, head: RegExp): { name: string; body: string }[] {
  return [...code.matchAll(head)].map(({ 0: text, 1: indent = '', 2: name = '', index }) => {
    const rest = code.slice(index + text.length)
    return { name, body: rest.slice(0, rest.search(new RegExp(`\\n {0,${indent.length}}[^\\s)]|$`))) }
  })
}

/** An interval, a loop that waits for a timer, or a function with a timer that leads back to that function. */
function repeats(code: string): boolean {
  if (/\bsetInterval\(/.test(code)) return true
  if (blocksOf(code, /^( *)(?:for|while|do) /gm).some(({ body }) => timer.test(body))) return true
  const functions = blocksOf(code, /^( *)(?:export |async |function |const )*(#?\w+)(?=\(.*\{$| = (?:async )?\(.*=>)/gm)
  const callees = (body: string): typeof functions =>
    functions.filter(({ name }) => new RegExp(`(this\\.|[ (])${name}[(),]`).test(body))
  return functions.some((start) => {
    const at = start.body.search(timer)
    const reached = new Set(at < 0 ? [] : callees(start.body.slice(at)))
    for (const one of reached) for (const next of callees(one.body)) reached.add(next)
    return reached.has(start)
  })
}

describe('background loops', () => {
  it('are recognized in each form', () => {
    expect(repeats('while (on) {\n  await sleep(clock, 5)\n}')).to.equal(true)
    expect(repeats('#arm() {\n  clock.after(5, () => this.#run())\n}\n#run() {\n  this.#arm()\n}')).to.equal(true)
    expect(repeats('const poll = () => {\n  setTimeout(poll, 5)\n}')).to.equal(true)
    expect(repeats('wait() {\n  clock.after(5, () => this.#end())\n}\n#end() {\n  done()\n}')).to.equal(false)
  })

  it('record a task, or have a reason not to (task rule 1)', async () => {
    const unrecorded = (await readSources('.', 'src')).flatMap(({ path, text }) => {
      const code = codeOnly(text, true)
      return !recordsTask.test(code) && repeats(code) ? path.replace(/^src\//, '') : []
    })
    const listed = Object.values(exempt).flatMap((paths) => paths.trim().split(/\s+/))
    const missing = unrecorded.filter((path) => !listed.some((start) => path.startsWith(start)))
    expect(missing, 'use taskOf of src/ports/tasks.ts, or give a reason above').to.eql([])
    expect(
      listed.filter((start) => !unrecorded.some((path) => path.startsWith(start))),
      'needless exemptions',
    ).to.eql([])
  })
})
