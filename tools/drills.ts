/**
 * `node dist/tools/drills.js [SCENARIO...]`: runs the scenarios, all without arguments, and writes what came of them to docs/drills,
 * as text and as a page with the chart. `--compose SCENARIO...` runs them on the cluster of docker-compose.yml, which must be up.
 *
 * The reports in the repository are real ones: whoever changes how the cluster recovers runs this again and reads the difference.
 */

import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { renderHtml, renderMarkdown } from '../src/drills/report.ts'
import { scenarios } from '../src/drills/scenarios.ts'
import type { DrillReport } from '../src/drills/types.ts'
import { drillOnLiveCluster, drillOnTemporaryCluster } from '../src/main/drill/runner.ts'

const directory = 'docs/drills'
const onCompose = process.argv[2] === '--compose'
const names = process.argv.slice(onCompose ? 3 : 2)
/** What the names of reports begin with, and what their titles end with. */
const places = [
  { prefix: '', where: '' },
  { prefix: 'compose-', where: ', on docker compose' },
]

/** The table of all reports, from their own first lines. */
async function writeTable(): Promise<void> {
  const there = await readdir(directory)
  const rows: string[] = []
  const reports = places.flatMap(({ prefix, where }) => {
    return scenarios.map(({ name, title }) => ({ name: `${prefix}${name}`, title: `${title}${where}` }))
  })
  for (const { name, title } of reports) {
    if (!there.includes(`${name}.md`)) continue
    const text = await readFile(join(directory, `${name}.md`), 'utf8')
    const times = ['T1', 'T2', 'T3', 'T4'].map(
      (point) => new RegExp(`^\\| ${point} \\| (\\S+(?: m?s)?) `, 'm').exec(text)?.[1] ?? '',
    )
    const verdict = text.includes('\n**passed') ? 'passed' : 'not passed'
    rows.push(`| [${title}](${name}.md) ([chart](${name}.html)) | ${times.join(' | ')} | ${verdict} |`)
  }
  const text = `# Drills

What \`holdfast drill\` reports of each failure, as it came from one machine with two cores that ran all nodes, the clients and other
work besides. [How to read and run them](../operating/drills.md). Written by \`node dist/tools/drills.js\`.

| drill | T1 noticed | T2 repair ordered | T3 whole and verified | T4 clients as before | |
| --- | --- | --- | --- | --- | --- |
${rows.join('\n')}
`
  await writeFile(join(directory, 'README.md'), text)
}

async function drill(scenario: string): Promise<DrillReport> {
  const ignore = (): void => undefined
  if (!onCompose) return drillOnTemporaryCluster({ scenario }, ignore)
  return drillOnLiveCluster({ scenario }, { compose: true }, ignore, new AbortController().signal)
}

for (const { name } of scenarios) {
  if ((names.length > 0 || onCompose) && !names.includes(name)) continue
  const report = await drill(name)
  const file = join(directory, `${onCompose ? 'compose-' : ''}${name}`)
  await writeFile(`${file}.md`, renderMarkdown(report))
  await writeFile(`${file}.html`, renderHtml(report))
  process.stdout.write(`${name}: ${report.passed ? 'passed' : report.failures.join('; ')}\n`)
  if (!report.passed) process.exitCode = 1
}
await writeTable()
