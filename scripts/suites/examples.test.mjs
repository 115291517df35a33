// [real time]
import '../../examples/bank/bank.test.ts'
import '../../examples/board/board.test.ts'
import '../../examples/cache-server/cache-server.test.ts'
import '../../examples/examples.test.ts'
import '../../examples/file-system/file-system.test.ts'
import '../../examples/file-system/main.test.ts'
import '../../examples/file-system/names/names.test.ts'
import '../../examples/shop/shop.test.ts'
