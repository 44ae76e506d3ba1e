/**
 * The program of the `holdfast` command. Connects src/cli to the drivers and adds the node commands
 * (main/commands/all.ts). Commands load their code lazily, so that `--help` is fast.
 */

import { isatty } from 'node:tty'
import { endTracing } from '../drivers/telemetry/open-telemetry.ts'
import { runCli } from '../cli/cli.ts'
import { reportError, type Surroundings } from '../cli/context.ts'
import { exactArguments } from '../cli/data/local/names.ts'
import { asStoreError, StoreError } from '../model/errors.ts'
import { clusterDirDefault } from './local/cluster-file.ts'
import { readRecentLogs } from './local/logs.ts'
import { otherClusterWarning } from './process/other-cluster.ts'
import { packageVersion } from './process/package-version.ts'
import {
  exitAfterOutput,
  readStdin,
  surviveStdoutFailure,
  watchStdout,
  writeStdout,
} from './process/standard-streams.ts'

/** How long the exit waits for trace spans to be exported. */
const spansMs = 2_000

function processSurroundings(): Surroundings {
  let serverDir: string | undefined
  return {
    connect: async (options) => {
      const { connect, findMeta } = await import('./index.ts')
      const { meta, dir } = options
      // Otherwise `rm -r ... --meta "$UNSET"` would fall back to another cluster.
      if (meta === '') throw new StoreError('USAGE', '--meta is empty: give host:port, or leave it out')
      const warning = meta === undefined && dir !== undefined ? otherClusterWarning(findMeta({ dir }), dir) : undefined
      if (warning !== undefined) process.stderr.write(`holdfast: ${warning}\n`)
      if ((meta ?? dir ?? options.profile) !== undefined) return connect(options)
      serverDir ??= (await import('./discovery/machine-server.ts')).clientDirectory(options, process.env)
      return connect({ ...options, dir: serverDir })
    },
    openReport: async (file, options) => (await import('./report/write.ts')).openReport(file, options),
    s3Env: async () => (await import('./replicator/s3-env.ts')).s3Env(),
    listArchive: async (...given) => (await import('./archiver/list.ts')).listArchive(...given),
    clientVariables: async (options) => (await import('./commands/env-command.ts')).variablesOf(options, true),
    joinSteps: async (...given) => (await import('./server/steps/join-steps.ts')).joinStepsOf(...given),
    witnessStatus: async (options) => (await import('./discovery/witness-status.ts')).witnessStatusOf(options),
    clusterAccess: async (options) => (await import('./commands/env-command.ts')).clusterAccessOf(options),
    useRelease: async (...given) => (await import('./server/releases/choose.ts')).useRelease(...given),
    stdout: process.stdout,
    stderr: process.stderr,
    stdin: readStdin(),
    promptSecret: isatty(0) ? async (prompt) => (await import('./process/prompt.ts')).promptSecret(prompt) : undefined,
    prompt: isatty(0) && isatty(1) ? async (text) => (await import('./process/prompt.ts')).prompt(text) : undefined,
    writeOut: writeStdout,
    surviveStdoutFailure,
    recentLogs: (dir) =>
      // HOLDFAST_META names a cluster that need not be the one of the directory.
      dir === undefined && process.env['HOLDFAST_META'] !== undefined
        ? []
        : readRecentLogs(dir ?? serverDir ?? clusterDirDefault),
    onInterrupt: (handler) => {
      let times = 0
      const on = (exitCode: number) => (): void => {
        times++
        if (times > 1) process.exit(exitCode)
        handler(exitCode)
      }
      const onInt = on(130)
      const onTerm = on(143)
      process.on('SIGINT', onInt).on('SIGTERM', onTerm)
      return () => {
        process.off('SIGINT', onInt).off('SIGTERM', onTerm)
      }
    },
  }
}

export async function main(): Promise<void> {
  const bug = (error: unknown): void => {
    const failure = asStoreError(error, 'bug in Holdfast, please report it')
    const trace = error instanceof Error ? new StoreError(failure.code, failure.message, { cause: error }) : failure
    process.exit(reportError({ stderr: process.stderr }, trace, true))
  }
  process.on('uncaughtException', bug).on('unhandledRejection', bug)
  watchStdout()
  const surroundings = processSurroundings()
  const code = await runCli(exactArguments(process.argv.slice(2)), surroundings, {
    version: packageVersion(),
    extend: async (program) => (await import('./commands/all.ts')).addMainCommands(program, surroundings),
    addAlone: async (program, name) =>
      (await import('./commands/running.ts')).addRunningCommand(program, surroundings, name),
  })
  await endTracing(spansMs)
  exitAfterOutput(code)
}
