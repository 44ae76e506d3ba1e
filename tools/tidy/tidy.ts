/** `npm run tidy`: project-specific lint checks. Prints one line per finding and exits with 1 if there are any. */

import { checkBanned } from './banned.ts'
import { checkBlocking } from './blocking.ts'
import { checkCycles } from './cycles.ts'
import { checkFolders } from './folders.ts'
import { checkLayers } from './layers.ts'
import { type Finding, readSources } from './source.ts'

const root = process.cwd()
const source = await readSources(root, 'src')
const around = (await Promise.all(['test', 'tools', 'bench'].map((folder) => readSources(root, folder)))).flat()
const findings: Finding[] = [
  ...checkLayers(source),
  ...checkCycles(source),
  ...checkBlocking(source),
  ...checkFolders(source),
  ...checkBanned([...source, ...around]),
]
for (const finding of findings) process.stdout.write(`${finding.path}:${finding.line}: ${finding.message}\n`)
if (findings.length > 0) {
  process.stdout.write(`tidy: ${findings.length} findings in ${source.length + around.length} files\n`)
  process.exitCode = 1
}
