// Package broken does not compile.
package broken

var total int = "none"
