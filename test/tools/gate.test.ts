/** What the gate and the search select. */

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { readCosts } from '../../tools/suite/costs.ts'
import { scenarios, searchedParts, twoForms } from '../../tools/suite/long-parts.ts'
import { filesOf, type Inputs, type Part } from '../../tools/suite/part.ts'
import { findTestFiles, guarantees, mainCases, stages } from '../../tools/suite/parts.ts'
import { summary } from '../../tools/suite/report.ts'
import { searchParts } from '../../tools/suite/search.ts'

const inputs: Inputs = { files: findTestFiles('.'), costs: readCosts(), mochaArgs: [] }
const namesOf = (parts: readonly Part[]): string[] => parts.map(({ name }) => name)
const sourceOf = (file: string): string => readFileSync(`test/${file}.test.ts`, 'utf8')

describe('the gate', () => {
  const gate = stages.gate(inputs)

  it('is what the steps of .ci/run run, with each part and file once', () => {
    const { scripts } = JSON.parse(readFileSync('package.json', 'utf8')) as { scripts: Record<string, string> }
    const steps = readFileSync('.ci/run', 'utf8').matchAll(/^ *step '.*' npm (?:run -s )?(test\S*)/gm)
    const parts = [...steps].flatMap(([, script]) => stages[scripts[script!]!.split(' ').at(-1) as 'test'](inputs))
    expect(parts).to.deep.equal(gate)
    for (const names of [namesOf(gate), filesOf(gate)]) expect(names).to.deep.equal([...new Set(names)])
  })

  it('has every file of test:full, the static checks, and a seed of every scenario', () => {
    expect(filesOf(gate)).to.include.members(filesOf(stages.full(inputs)))
    expect(inputs.files).to.include.members(filesOf(gate))
    expect(namesOf(gate)).to.include.members(['lint', 'format:check', 'tidy', 'dead'])
    const flags = scenarios.filter((scenario) => scenario !== 'plain').map((scenario) => `--${scenario}`)
    expect(gate.flatMap(({ command }) => command)).to.include.members(flags)
  })

  it('has a row for each guarantee of the manual', () => {
    const page = readFileSync('docs/GUARANTEES.md', 'utf8')
    const subjects = [...page.matchAll(/^\| (.*?) \|/gm)].slice(2).map(([, subject]) => subject)
    expect(Object.keys(guarantees)).to.deep.equal(subjects)
  })

  it('runs each row on real processes, and cannot skip it', () => {
    const required = filesOf(gate.filter(({ isRequired }) => isRequired === true))
    // `npm test` must pass on any machine, so a row in it can have no requirement.
    const unconditional = filesOf(stages.test(inputs)).filter((file) => !sourceOf(file).includes('requires('))
    for (const [subject, files] of Object.entries(guarantees)) {
      expect(files, subject).not.to.have.length(0)
      for (const file of files) expect(file).to.match(/^(real|long)\//)
      expect([...required, ...unconditional], subject).to.include.members(files)
    }
  })

  it('names only main cases that exist', () => {
    for (const [file, titles] of Object.entries(mainCases)) {
      expect(namesOf(gate)).to.include(`${file}/main`)
      for (const title of titles) expect(sourceOf(file).includes(title), `${file}: ${title}`).to.equal(true)
    }
  })
})

describe('a file with two forms', () => {
  it('is listed, so that its long form runs', () => {
    const users = inputs.files.filter((file) => /^import .*\/support\/form\.ts'$/m.test(sourceOf(file)))
    expect(users).to.have.members(twoForms)
  })

  it('runs short in the gate, and long in the search and in test:long:all', () => {
    const filesWith = (form: string, parts: readonly Part[]): string[] =>
      filesOf(parts.filter(({ command }) => command.includes(`TEST_FORM=${form}`)))
    expect(filesWith('short', stages.gate(inputs))).to.include.members(twoForms)
    expect(filesWith('long', searchedParts(inputs))).to.have.members(twoForms)
    expect(filesWith('long', stages['long:all'](inputs))).to.have.members(twoForms)
  })

  it('has fewer cases only in the short form', () => {
    const script = `const { byForm, casesOfForm } = await import('${import.meta.resolve('../support/form.js')}')
      console.log(byForm('few', 'many'), casesOfForm([...'abcd'], 2, 7).join(''))`
    const printed = (form: string): string =>
      execFileSync(process.execPath, ['--input-type=module', '-e', script], {
        env: { TEST_FORM: form },
        encoding: 'utf8',
      })
    expect([printed('short'), printed('long'), printed('')]).to.deep.equal(['few ad\n', 'many abcd\n', 'many abcd\n'])
  })
})

describe('test:search', () => {
  const withoutSeed = (name: string): string => name.replace(/@\d+$/, '')

  it('repeats a plan for its seed, and uses other seeds in another plan', () => {
    const first = searchParts(inputs, 30, 1)
    expect(searchParts(inputs, 30, 1)).to.deep.equal(first)
    expect(namesOf(searchParts(inputs, 30, 2)).filter((name) => namesOf(first).includes(name))).to.deep.equal([])
  })

  it('fills its time on two cores', () => {
    const costs = Object.fromEntries(namesOf(searchedParts(inputs)).map((name) => [name, 100]))
    const secondsOf = ({ command, group }: Part): number =>
      command.includes('--budget') ? Number(command[command.indexOf('--budget') + 1]) : group === 'alone' ? 200 : 100
    for (const minutes of [5, 600]) {
      const total = searchParts({ ...inputs, costs }, minutes, 1).reduce((sum, part) => sum + secondsOf(part), 0)
      expect(total).to.be.within(2 * 60 * minutes - 200, 2 * 60 * minutes)
    }
  })

  it('reaches every scenario, file and mutant when it has the time', () => {
    const expected = [...scenarios.map((scenario) => `swarm/${scenario}`), ...namesOf(searchedParts(inputs))]
    expect([...new Set(namesOf(searchParts(inputs, 2000, 1)).map(withoutSeed))]).to.have.members(expected)
  })

  it('says how to repeat and pin a failure', () => {
    const part = searchParts(inputs, 2000, 1).find(({ name }) => name.startsWith('long/metadata/history/1@'))!
    const seed = `HISTORY_SEED=${part.name.split('@')[1]}`
    expect(part.command).to.include(seed)
    expect(summary([{ part, seconds: 1, passed: 0, failed: 1, skipped: [], output: '' }], 1)).to.match(
      new RegExp(`${seed} .*npm run test:long -- long/metadata/history/1\nTo pin it`),
    )
  })
})
