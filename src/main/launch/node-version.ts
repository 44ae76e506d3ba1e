/**
 * Refuses a Node.js that is too old. Each entry point imports this module first.
 *
 * tools/build.sh and tools/prepare.sh run this source before a compiler exists. So it must stay valid JavaScript for
 * old releases, without imports or exports.
 */

const [major = 0, minor = 0] = process.versions.node.split('.').map(Number)
// Earlier releases ran on Node.js 20.19, 22 and 24. Refusing those would stop a server in the middle of an upgrade.
// Node.js 21 lacks zlib.crc32, and 22 has it from 22.2 on.
const needed = major <= 20 ? { major: 20, minor: 19 } : { major: 22, minor: 2 }

if (major < needed.major || (major === needed.major && minor < needed.minor)) {
  const versions = `Node.js 26 or newer, and this is ${process.versions.node}`
  const refusal = new Error(`Holdfast needs ${versions}. The package brings its own: see tools/build-package.sh.`)
  // A program that imports the SDK may catch the error. Otherwise, one line replaces the stack trace.
  process.on('uncaughtExceptionMonitor', (error) => {
    if (error !== refusal) return
    process.stderr.write(`${refusal.message}\n`)
    process.exit(1)
  })
  throw refusal
}
