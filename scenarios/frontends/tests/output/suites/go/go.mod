module shop

go 1.19

require example.org/must v1.0.0
