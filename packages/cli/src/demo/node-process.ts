// A node of `troupe files serve` for `startProcesses`, which waits for the end of its module, and gives all processes the same arguments.
import { GATEWAY } from '@troupe/files/internal'
import { explain } from '../files/failures.ts'
import { startFilesNode } from '../files/serve.ts'
import { ProcessTerminal } from '../process-terminal.ts'
import { FAILED } from '../terminal.ts'

const streams = new ProcessTerminal()
const isGateway = process.env.NAME === GATEWAY
try {
  const { stopped } = await startFilesNode({ gateway: isGateway, storage: !isGateway }, streams.terminal)
  void stopped.then(() => streams.exit(Number(process.exitCode ?? 0)))
} catch (error) {
  streams.terminal.err(explain(error))
  await streams.exit(FAILED)
}
