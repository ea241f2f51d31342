// pgx as a shell: see recipes.ts.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	address := "host=127.0.0.1 port=%s user=app dbname=%s options='%s' sslmode=verify-full sslrootcert=%s pool_max_conns=1"
	pool := must(pgxpool.New(ctx, fmt.Sprintf(address, os.Args[1], os.Args[2], os.Args[3], os.Args[4])))
	db := must(pool.Acquire(ctx))
	var transaction pgx.Tx
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		var answer string
		var err error
		switch order, value, hasValue := strings.Cut(input.Text(), "\t"); {
		case order == "lend":
			db.Release()
			db = must(pool.Acquire(ctx))
		case order == "begin":
			transaction, err = db.Begin(ctx)
		case order == "commit":
			err = transaction.Commit(ctx)
		case order == "rollback":
			err = transaction.Rollback(ctx)
		case hasValue:
			err = db.QueryRow(ctx, order, value).Scan(&answer)
		default:
			_, err = db.Exec(ctx, order)
		}
		var refusal *pgconn.PgError
		if errors.As(err, &refusal) {
			answer, err = refusal.Code, nil
		}
		fmt.Println(must(answer, err))
	}
}
