// [real time]
import '../../examples/bank/bank.test.ts'
import '../../examples/board/board.test.ts'
import '../../examples/cache-server/cache-server.test.ts'
import '../../examples/examples.test.ts'
import '../../packages/demo/src/file-system.test.ts'
import '../../packages/demo/src/main.test.ts'
import '../../packages/demo/src/names/names.test.ts'
import '../../examples/shop/shop.test.ts'
